//! The `recovery` block: age recipients to which every data key is also encrypted.

use std::collections::BTreeSet;
use std::path::PathBuf;

use keyhost_policy::descriptor::AttributeType;
use serde_json::Value;

use super::config::Config;
use super::convert::convert;
use super::functions::files::expanded;
use super::source::ConfigError;

/// The evaluated `recovery` block.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RecoveryConfig {
    /// Inline public keys.
    pub recipients: Vec<String>,
    /// A file with one public key per line.
    pub recipients_file: Option<PathBuf>,
}

impl Config {
    /// The variables that the `recovery` block depends on. `None` if it may depend on the workspace.
    #[doc(hidden)]
    pub fn recovery_variables(&self) -> Option<BTreeSet<String>> {
        let mut attributes = self.recovery.iter().flat_map(|it| &it.body.attributes);
        attributes.try_fold(BTreeSet::new(), |all, it| {
            Some(&all | &self.evaluator().only_variables(&it.value)?)
        })
    }

    /// The `recovery` block, if there is one.
    ///
    /// # Errors
    /// [`ConfigError`] if an attribute is invalid.
    pub fn recovery(&self) -> Result<Option<RecoveryConfig>, ConfigError> {
        let Some(block) = &self.recovery else {
            return Ok(None);
        };
        let mut recovery = RecoveryConfig::default();
        for attribute in &block.body.attributes {
            let invalid = |message: String| self.sources.error(&attribute.span, message);
            let kind = match attribute.name.as_str() {
                "recipients" => AttributeType::ListOfString,
                _ => AttributeType::String,
            };
            let value = convert(&self.evaluator().evaluate(&attribute.value)?, kind);
            match value.map_err(|found| {
                invalid(format!("{} must be {kind}, not {found}", attribute.name))
            })? {
                Value::Array(keys) => {
                    recovery
                        .recipients
                        .extend(keys.iter().filter_map(Value::as_str).map(str::to_owned));
                }
                Value::String(path) if !path.is_empty() => {
                    let path = self.directory().join(expanded(&path).map_err(invalid)?);
                    self.watch(&path);
                    recovery.recipients_file = Some(path);
                }
                _ => {}
            }
        }
        Ok(Some(recovery))
    }
}
