//! Says where a secret comes from.
//!
//! A variable may have a *source*: a `command` or `file` that yields its secret. An input, such as
//! `KEYHOST_VAR_name`, overrides that. Nothing here runs a command, so nothing prompts.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::Config;
use crate::language::origin::Origin;
use crate::load::inputs::TF_ENCRYPTION;
use crate::load::secret_source::SecretSource;
use crate::parse::reference::Address;

impl Config {
    /// The files from which variables read their secrets.
    pub fn secret_files(&self) -> impl Iterator<Item = &Path> {
        self.scope.secret_files()
    }
}

#[doc(hidden)]
impl Config {
    /// Whether a variable is `sensitive`, or has a source.
    pub fn is_secret_variable(&self, variable: &str) -> bool {
        self.scope.source(variable).is_some()
            || self.sensitive_variables().any(|other| other == variable)
    }

    /// The file from which a variable reads its secret, if it has one.
    pub fn secret_file(&self, variable: &str) -> Option<&Path> {
        match self.scope.source(variable)? {
            SecretSource::File(path, _) => Some(path),
            SecretSource::Command(..) => None,
        }
    }

    /// The files that were read so far, as by `file()`, apart from those of [`Config::secret_files`].
    pub fn files_of_expressions(&self) -> Vec<PathBuf> {
        let mut paths = self.sources.data_files.paths();
        paths.retain(|path| self.secret_files().all(|secret| secret != path));
        paths
    }

    /// Whether any variable has a `command`, which may prompt.
    pub fn has_secret_command(&self) -> bool {
        self.scope.has_command()
    }

    /// Whether evaluating a block runs a variable's `command`, which may prompt.
    pub fn runs_command(&self, address: &Address) -> bool {
        self.attributes(address)
            .any(|attribute| self.evaluator().runs_command(&attribute.value))
    }

    /// Identifies a variable's `command` or `file`. If the result is equal for two configurations,
    /// they are assumed to read the same secret.
    pub fn variable_source(&self, variable: &str) -> Option<Vec<OsString>> {
        self.scope.source(variable).map(SecretSource::identity)
    }

    /// Whether `other` declares the same `command` or `file` for a variable, in the same directory,
    /// or neither declares one. Unlike [`Config::variable_source`], this works after
    /// [`Config::load_for_comparison`].
    pub fn declares_same_source(&self, other: &Config, variable: &str) -> bool {
        let [own, other] = [self, other].map(|config| {
            let declared = config.scope.variable(variable);
            declared.and_then(|variable| variable.declared_source.as_ref())
        });
        own == other
    }

    /// Whether `TF_ENCRYPTION` has the value of a block's attribute, with no variable in it.
    pub fn is_literal_of_environment(&self, address: &Address, name: &str) -> bool {
        self.attribute(address, name).is_some_and(|attribute| {
            self.sources.of(&attribute.value.span).name() == TF_ENCRYPTION
                && !self.evaluator().varies(&attribute.value)
        })
    }

    /// Describes the file or program that keeps a variable's value. `None` if the value may exist
    /// only for this command, as one from the environment or `--var` does.
    pub fn record_of(&self, variable: &str) -> Option<String> {
        let declared = self.scope.variable(variable)?;
        let has_given_value = declared.value.is_some();

        let Some(source) = self.scope.source(variable) else {
            let is_in_file = matches!(declared.origin, Origin::Default | Origin::File(_))
                || self.is_set_by_location(variable);
            return (has_given_value && is_in_file).then(|| declared.origin.to_string());
        };

        let keeps_value = match source {
            // A command such as `printenv` keeps nothing itself.
            _ if !has_given_value => !source.prints_environment(),
            SecretSource::File(..) => {
                self.variable_equals(variable, &source.read().ok()?.into())?
            }
            // Running the command could prompt.
            SecretSource::Command(..) => false,
        };
        keeps_value.then(|| source.name())
    }
}
