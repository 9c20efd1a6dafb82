//! Data that is encrypted with a mistyped or stale passphrase is lost. So before a secret encrypts
//! anything, its `file` or `command` is read again and the two values are compared.
//!
//! A command may prompt, so it is not run again if the secret is the one confirmed last time, or if
//! the secret came from the environment and prompting is impossible.

mod passphrase;
mod verifier;

use std::collections::BTreeSet;

use keyhost_config::KeySecret;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::threads::side_by_side;

use super::cache::lock;
use super::chain::Chain;
use super::providers::KeyProviders;
use super::resolve::Implementation;
use crate::error::Result;

impl KeyProviders<'_> {
    /// Runs `generate`, and returns its key only if the key's secrets may encrypt new data.
    ///
    /// # Errors
    /// The errors of `generate`, and [`Error::Config`](crate::Error::Config) for a secret that
    /// differs from its source or is an unresolved reference to a password manager.
    pub fn confirmed<T: Send>(
        &self,
        address: &Address,
        generate: impl FnOnce(&Address) -> Result<T> + Send,
    ) -> Result<T> {
        if self.is_remote() {
            return generate(address);
        }
        let chain = self.chain(address)?;
        self.refuse_references(&chain)?;
        let (key, confirmed) =
            side_by_side(|| generate(address), || self.confirm_chain(address, &chain));
        key.and_then(|key| confirmed.map(|()| key))
    }

    /// Confirms all secrets that were read so far, for a program that cannot prompt later.
    ///
    /// # Errors
    /// [`Error::Config`](crate::Error::Config) for a secret that differs from its source.
    pub fn confirm(&self) -> Result<()> {
        if self.config.key_secrets()?.is_empty() || self.is_remote() {
            return Ok(());
        }
        let mut decrypt_only = BTreeSet::new();
        let mut names: Vec<_> = self.config.targets().collect();
        names.sort_by_key(|name| *name != TargetName::State);
        // An invalid block is reported when its key is needed.
        for target in names
            .iter()
            .filter_map(|name| self.config.target(name).ok())
        {
            for (position, named) in target.methods.iter().enumerate() {
                let Some(address) = named.method.key_provider() else {
                    continue;
                };
                if position > 0 || matches!(target.name, TargetName::Remote(_)) {
                    decrypt_only.insert(address.clone());
                } else if let Ok(chain) = self.chain(address) {
                    self.confirm_chain(address, &chain)?;
                }
            }
        }
        let others = self.config.key_secrets_of(|address| {
            !decrypt_only.contains(address) && self.derives_keys(address)
        })?;
        self.confirm_secrets(&others, None)
    }

    /// The secrets of a provider's chain whose value came from the environment or the command line
    /// instead of their `command` or `file`.
    pub(crate) fn given_secrets(&self, address: &Address) -> Result<Vec<KeySecret>> {
        // Such a secret is known without reading its source, so this shortcut misses none.
        if !self
            .config
            .key_secrets()?
            .iter()
            .any(|secret| secret.is_given)
        {
            return Ok(Vec::new());
        }
        let mut secrets = self.secrets_of(&self.chain(address)?)?;
        secrets.retain(|secret| secret.is_given);
        Ok(secrets)
    }

    fn secrets_of(&self, chain: &Chain<'_>) -> Result<Vec<KeySecret>> {
        Ok(self.config.key_secrets_of(|address| {
            chain.nodes().any(|node| node.address == *address) && self.derives_keys(address)
        })?)
    }

    fn confirm_chain(&self, address: &Address, chain: &Chain<'_>) -> Result<()> {
        let secrets = self.secrets_of(chain)?;
        // Checking a verifier must not cost a request to a service.
        let verifier = chain
            .nodes()
            .all(|node| self.is_offline(&node.address))
            .then_some(address);
        self.confirm_secrets(&secrets, verifier)
    }

    fn confirm_secrets(&self, secrets: &[KeySecret], provider: Option<&Address>) -> Result<()> {
        secrets
            .iter()
            .try_for_each(|secret| self.confirm_secret(secret, provider))?;
        // A method's own secrets, such as its `aad`, are not inputs of the provider's key.
        self.config
            .method_secrets()?
            .iter()
            .try_for_each(|secret| self.confirm_secret(secret, None))
    }

    /// `provider` derives the key for the secret's verifier.
    fn confirm_secret(&self, secret: &KeySecret, provider: Option<&Address>) -> Result<()> {
        // The lock is held during a prompt, and a mismatch stays an error.
        let mut results = lock(&self.confirmations);
        let result = results.entry(secret.variable.clone()).or_insert_with(|| {
            if !secret.is_asked {
                return self.config.confirm(secret);
            }
            let verifier = self.read_verifier(secret, provider);
            let is_unattended = secret.is_given && !self.callbacks.can_prompt();
            if !(is_unattended || verifier.is_some_and(|verifier| self.matches(&verifier))) {
                self.config.confirm(secret)?;
                provider.and_then(|provider| self.write_verifier(secret, provider));
            }
            Ok(())
        });
        Ok(result.clone()?)
    }

    /// Whether a block derives its key locally, without any request.
    pub(super) fn is_offline(&self, address: &Address) -> bool {
        let component = || self.config.component(address);
        self.derives_keys(address) && component().is_ok_and(|it| it.grants.network.is_empty())
    }

    /// Whether a block is a derivation component. The secrets of other providers are credentials,
    /// which may differ each time they are read.
    fn derives_keys(&self, address: &Address) -> bool {
        matches!(
            self.provider_type(address),
            Ok(Implementation::Component(_))
        )
    }
}
