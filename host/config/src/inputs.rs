//! What a configuration takes from outside its files: variables' values, and
//! more encryption.

use std::ffi::OsString;
use std::path::PathBuf;

use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use serde_json::{Map, Value};

use super::environment;
pub use super::environment::TF_ENCRYPTION;
use super::source::ConfigError;

/// The prefixes of environment variables: those of a module, and our own, which win.
const PREFIXES: [&str; 2] = ["TF_VAR_", OWN_PREFIX];

/// What the names of variables begin with that are keyhost's alone.
pub const OWN_PREFIX: &str = "KEYHOST_VAR_";

/// What comes from outside the configuration's files.
#[derive(Clone, Default)]
pub struct Inputs {
    /// `TF_VAR_name`, names without prefix. A variable that has its own program or file
    /// takes none: the module may have another one of the name.
    pub module_environment: Vec<(String, String)>,
    /// `KEYHOST_VAR_name`, names without prefix. They win.
    pub environment: Vec<(String, String)>,
    /// Files of values, in HCL or JSON, later ones winning.
    pub files: Vec<PathBuf>,
    /// Single values, later ones winning.
    pub values: Vec<(String, String)>,
    /// Values that another process read from such a configuration. They count alone.
    pub read: Option<Map<String, Value>>,
    /// Whether nobody has vetted the configuration: it may have blocks of plugins alone, with
    /// neither functions nor loops. Others could run programs, read files and take memory.
    pub is_foreign: bool,
    /// `TF_ENCRYPTION`: an `encryption` block, or its inside, in HCL or JSON. It
    /// is merged over the configuration's own.
    pub encryption: Option<Secret>,
}

impl std::fmt::Debug for Inputs {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Inputs(…)")
    }
}

impl Inputs {
    /// Takes what concerns configurations from an environment.
    ///
    /// # Errors
    /// [`ConfigError`] where a value of it is not UTF-8: without it, the
    /// configuration would say something else.
    pub fn from_environment(
        environment: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Result<Self, ConfigError> {
        let mut pairs = Vec::new();
        for (name, value) in environment {
            // No configuration can name what is not UTF-8.
            let Ok(name) = name.into_string() else {
                continue;
            };
            let is_value = PREFIXES.iter().any(|prefix| name.starts_with(prefix));
            if is_value || name == TF_ENCRYPTION {
                let value = value.into_string().map_err(|_| {
                    let name = shown_text::fit(&name);
                    ConfigError::new(format!(
                        "the environment variable {name} is not UTF-8\n\
                         help: correct or unset it"
                    ))
                })?;
                pairs.push((name, value));
            }
        }
        let of_prefix = |prefix: &'static str| {
            pairs.iter().filter_map(move |(name, value)| {
                Some((name.strip_prefix(prefix)?.to_owned(), value.clone()))
            })
        };
        let encryption = pairs
            .iter()
            .find(|(name, _)| name == TF_ENCRYPTION)
            .map(|(_, text)| Secret::from(text.clone()));
        Ok(Self {
            encryption,
            module_environment: of_prefix(PREFIXES[0]).collect(),
            // As that of a file.
            environment: of_prefix(PREFIXES[1])
                .map(|(name, value)| (name, value.strip_suffix('\n').unwrap_or(&value).to_owned()))
                .collect(),
            ..Self::default()
        })
    }

    /// Merges these settings over the inherited `TF_ENCRYPTION`.
    ///
    /// # Errors
    /// [`ConfigError`] for the one that is there.
    pub fn encryption_with(&self, over: &str) -> Result<String, ConfigError> {
        match environment::source(self.encryption.as_ref()) {
            Some(source) => environment::with(&source, over),
            None => Ok(over.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;
    use std::os::unix::ffi::OsStringExt;

    use super::Inputs;

    fn taken(name: &str, value: &[u8]) -> Result<Inputs, String> {
        let pair = (name.into(), OsString::from_vec(value.to_vec()));
        Inputs::from_environment([pair]).map_err(|error| error.to_string())
    }

    #[test]
    fn values_that_are_no_text_are_refused_and_not_shown() {
        for name in [
            "TF_ENCRYPTION",
            "TF_VAR_passphrase",
            "KEYHOST_VAR_passphrase",
        ] {
            let error = taken(name, b"geheim\xf6").expect_err(name);
            assert!(error.contains(name), "{error}");
            assert!(!error.contains("geheim"), "{error}");
            assert!(taken(name, "geheimö".as_bytes()).is_ok());
        }
        assert!(taken("PATH", b"/b\xf6n").is_ok());
        let inputs = taken("TF_VAR_a", b"b").expect("text");
        assert_eq!(
            inputs.module_environment,
            [("a".to_owned(), "b".to_owned())]
        );
    }
}
