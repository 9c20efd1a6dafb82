//! The secrets from which keys are derived. If such a secret changes, the data encrypted with its
//! key can no longer be decrypted.

use std::ffi::OsString;
use std::path::Path;

use keyhost_policy::kind::PluginKind;
use keyhost_secrets::secret::Secret;

use crate::config::Config;
use crate::document::Block;
use crate::reference::Address;
use crate::secret_source::{KeySecret, SecretSource};
use crate::source::ConfigError;

impl Config {
    /// The secrets that a component key provider or a method gets from variables with a `command`
    /// or `file`, sorted by variable name. Includes only secrets that were already read or that an
    /// input overrode.
    ///
    /// # Errors
    /// [`ConfigError`] if the variables cannot be evaluated.
    pub fn key_secrets(&self) -> Result<Vec<KeySecret>, ConfigError> {
        let mut secrets =
            self.key_secrets_of(|address| self.components.contains_key(address.kind()))?;
        secrets.extend(self.method_secrets()?);
        secrets.sort_by(|one, other| one.variable.cmp(&other.variable));
        secrets.dedup_by(|one, other| one.variable == other.variable);
        Ok(secrets)
    }

    /// Like [`Config::key_secrets`], for the selected key providers only.
    ///
    /// # Errors
    /// [`ConfigError`] if the variables cannot be evaluated.
    pub fn key_secrets_of(
        &self,
        is_selected: impl Fn(&Address) -> bool,
    ) -> Result<Vec<KeySecret>, ConfigError> {
        let mut secrets = self.evaluator().read_secrets()?;
        secrets.retain(|secret| {
            let mut providers = self
                .blocks
                .iter()
                .filter(|(address, _)| address.plugin() == PluginKind::KeyProvider);
            providers.any(|(address, provider)| {
                self.uses(&provider.block, secret) && is_selected(address)
            })
        });
        Ok(secrets)
    }

    /// Like [`Config::key_secrets`], for the secrets that methods use directly.
    ///
    /// # Errors
    /// [`ConfigError`] if the variables cannot be evaluated.
    pub fn method_secrets(&self) -> Result<Vec<KeySecret>, ConfigError> {
        let mut secrets = self.evaluator().read_secrets()?;
        secrets.retain(|secret| {
            self.encryption
                .values()
                .any(|(block, _)| block.name == "method" && self.uses(block, secret))
        });
        Ok(secrets)
    }

    fn uses(&self, block: &Block, secret: &KeySecret) -> bool {
        let mut attributes = block.body.attributes.iter();
        attributes.any(|attribute| {
            self.evaluator()
                .has_variable(&attribute.value, &secret.variable)
        })
    }

    /// The files from which variables read their secrets.
    pub fn secret_files(&self) -> impl Iterator<Item = &Path> {
        self.scope.secret_files()
    }

    /// Identifies a variable's `command` or `file`. If the result is equal for two configurations,
    /// they are assumed to read the same secret.
    #[doc(hidden)]
    pub fn variable_source(&self, variable: &str) -> Option<Vec<OsString>> {
        self.scope.source(variable).map(SecretSource::identity)
    }

    /// Whether any variable has a `command`, which may prompt.
    #[doc(hidden)]
    pub fn has_secret_command(&self) -> bool {
        self.scope.has_command()
    }

    /// Reads the variable's `command` or `file`, and returns whether it yields this secret. `None`
    /// if the variable has no such source or it cannot be read.
    #[doc(hidden)]
    pub fn matches_source(&self, secret: &KeySecret) -> Option<bool> {
        let text = Secret::from(self.scope.source(&secret.variable)?.read().ok()?);
        Some(text == secret.value)
    }

    /// Reads a secret from its source again, and compares the values. If the secret was overridden,
    /// an unreadable source is not an error.
    ///
    /// # Errors
    /// [`ConfigError`] at the variable if the source fails or returns a different value.
    pub fn confirm(&self, secret: &KeySecret) -> Result<(), ConfigError> {
        self.evaluator().read_again(secret)
    }
}
