//! The secrets of which components make keys. What is encrypted with one that changes is lost.

use std::path::Path;

use keyhost_policy::kind::PluginKind;

use crate::config::Config;
use crate::reference::Address;
use crate::secret_source::KeySecret;
use crate::source::ConfigError;

impl Config {
    /// Those that were read so far.
    ///
    /// # Errors
    /// [`ConfigError`] where the variables cannot be looked at.
    pub fn key_secrets(&self) -> Result<Vec<KeySecret>, ConfigError> {
        let evaluator = self.evaluator();
        let makes_keys = |address: &Address| {
            address.plugin() == PluginKind::KeyProvider
                && self.components.contains_key(address.kind())
        };
        let blocks = self.blocks.iter();
        let blocks = blocks.filter(|(address, _)| makes_keys(address));
        let blocks = blocks.map(|(_, component)| &component.block);
        let blocks = blocks.chain(self.encryption.values().map(|(method, _)| method));
        let attributes: Vec<_> = blocks.flat_map(|block| &block.body.attributes).collect();
        let is_used = |name: &str| {
            let mut attributes = attributes.iter();
            attributes.any(|attribute| evaluator.has_variable(&attribute.value, name))
        };
        let mut secrets = evaluator.read_secrets()?;
        secrets.retain(|secret| is_used(&secret.variable));
        Ok(secrets)
    }

    /// The files that give variables their secrets.
    pub fn secret_files(&self) -> impl Iterator<Item = &Path> {
        self.scope.secret_files()
    }

    /// Reads a secret from its source once more. One that was given needs none.
    ///
    /// # Errors
    /// [`ConfigError`] with the variable where the source has another one.
    pub fn confirm(&self, secret: &KeySecret) -> Result<(), ConfigError> {
        self.evaluator().read_again(secret)
    }
}
