//! A snapshot of a process's environment.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use keyhost_config::inputs::Inputs;
use keyhost_config::workspace;
use keyhost_providers::selection::is_setting;
use keyhost_secrets::sha256::Digest;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The environment variable that makes Terragrunt read a dependency's outputs through `tofu`.
pub(crate) const NO_DIRECT_OUTPUTS: &str = "TG_NO_DEPENDENCY_FETCH_OUTPUT_FROM_STATE";

/// The prefix of the variable that marks another as set by `exec --env`.
const LEASED_PREFIX: &str = "KEYHOST_RUN_SET_";

/// The name of one of Terragrunt's variables without its prefix, of which there are two.
pub(crate) fn terragrunt_setting(variable: &OsStr) -> Option<&str> {
    let name = variable.to_str()?;
    name.strip_prefix("TG_")
        .or(name.strip_prefix("TERRAGRUNT_"))
}

/// Whether this process is part of a CI job or another automated run.
pub fn is_automated() -> bool {
    Environment::current().is_automated()
}

/// Gives a command an ephemeral value, and marks it as one that does not select a key.
pub fn set_leased(command: &mut Command, name: &str, value: &str) {
    command.env(name, value);
    if name.starts_with("TF_VAR_") || is_setting(name) {
        command.env(format!("{LEASED_PREFIX}{name}"), mark(name, value));
    }
}

/// A wrapper may replace a leased identity with another, so its mark identifies the value. Other
/// values may be weak secrets that a digest would help to guess.
fn mark(name: &str, value: &str) -> String {
    match name {
        "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" | "AWS_SESSION_TOKEN" => {
            Digest::of(value.as_bytes()).to_string()
        }
        _ => String::new(),
    }
}

/// Environment variables. Clones are cheap.
#[derive(Clone, Default)]
pub(crate) struct Environment(Arc<[(OsString, OsString)]>);

impl FromIterator<(OsString, OsString)> for Environment {
    fn from_iter<T: IntoIterator<Item = (OsString, OsString)>>(variables: T) -> Self {
        Self(variables.into_iter().collect())
    }
}

/// Omits the variables that are not UTF-8.
impl Serialize for Environment {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let variables = self
            .0
            .iter()
            .filter_map(|(name, value)| name.to_str().zip(value.to_str()));
        serializer.collect_seq(variables)
    }
}

impl<'de> Deserialize<'de> for Environment {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let variables = Vec::<(String, String)>::deserialize(deserializer)?;
        Ok(variables
            .into_iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect())
    }
}

impl Environment {
    pub(crate) fn current() -> Self {
        env::vars_os().collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (OsString, OsString)> {
        self.0.iter().cloned()
    }

    /// A variable's value, unless it is empty.
    pub(crate) fn get(&self, name: &str) -> Option<&OsStr> {
        let (_, value) = self.0.iter().find(|(other, _)| other == name)?;
        (!value.is_empty()).then_some(value.as_os_str())
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.to_str()
    }

    /// Like [`Environment::text`], but an empty value counts.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(other, _)| other == name)?;
        value.to_str()
    }

    /// Whether this is a CI job or another automated run, whose new files nobody would commit.
    pub(crate) fn is_automated(&self) -> bool {
        keyhost_git::is_automated(|name| self.get(name))
    }

    /// Whether Terragrunt is told not to read a dependency's outputs straight from the bucket.
    pub(crate) fn forbids_direct_outputs(&self) -> bool {
        matches!(self.value(NO_DIRECT_OUTPUTS), Some("true" | "1"))
    }

    /// Whether [`set_leased`] set a variable. Only for an AWS credential does this also check that
    /// the value is still the same.
    pub(crate) fn is_leased(&self, name: &str) -> bool {
        let Some(found) = self.value(&format!("{LEASED_PREFIX}{name}")) else {
            return false;
        };
        self.value(name)
            .is_some_and(|value| found == mark(name, value))
    }

    /// The configuration inputs in these variables. Errors are ignored, because values that are not
    /// UTF-8 were already refused when the command started.
    pub(crate) fn inputs(&self) -> Inputs {
        Inputs::from_environment(self.iter()).unwrap_or_default()
    }

    /// The directory in which `tofu init` saves the backend of a module.
    pub(crate) fn data_directory(&self, module: &Path) -> PathBuf {
        module.join(self.get("TF_DATA_DIR").unwrap_or(".terraform".as_ref()))
    }

    pub(crate) fn workspace(&self, module: &Path) -> String {
        workspace::selected(self.get("TF_WORKSPACE"), &self.data_directory(module))
    }
}
