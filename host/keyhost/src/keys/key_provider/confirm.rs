//! Data that is encrypted with a mistyped or stale passphrase is lost. So before a secret encrypts
//! anything, its `file` or `command` is read again and the two values are compared.
//!
//! A command may prompt, so it is not run again if the secret matches the verifier of the last
//! confirmed secret. Nor is it run if the secret came from the environment or the command line and
//! prompting is impossible.

pub(super) mod passphrase;
mod verifier;

use std::collections::BTreeSet;

use keyhost_config::KeySecret;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::threads::side_by_side;

use super::chain::Chain;
use super::providers::KeyProviders;
use crate::error::Result;
use verifier::Verifier;

impl KeyProviders<'_> {
    /// Runs `generate`, and meanwhile confirms the provider's secrets by reading their sources
    /// again. Returns the result of `generate` only if the secrets are confirmed.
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
        passphrase::refuse_references(self.config, &chain)?;
        let (key, confirmed) = side_by_side(
            || generate(address),
            || confirm_chain(self, address, &chain),
        );
        key.and_then(|key| confirmed.map(|()| key))
    }

    /// Confirms the secrets that were read so far against their sources, for a program that cannot
    /// prompt later. Secrets of providers that only decrypt are skipped.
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
        // Invalid targets and blocks are skipped here. They are reported when their key is needed.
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
                    confirm_chain(self, address, &chain)?;
                }
            }
        }
        let others = self.config.key_secrets_of(|address| {
            !decrypt_only.contains(address) && self.blocks.derives_keys(address)
        })?;
        confirm_secrets(self, &others, None)
    }
}

/// The secrets of a provider's chain whose value came from the environment or the command line
/// instead of their `command` or `file`.
pub(crate) fn given_secrets(
    providers: &KeyProviders<'_>,
    address: &Address,
) -> Result<Vec<KeySecret>> {
    // Return early to avoid evaluating the chain. `key_secrets` lists only the secrets that are
    // known so far, but an overridden secret is known without reading its source.
    if !providers
        .config
        .key_secrets()?
        .iter()
        .any(|secret| secret.is_given)
    {
        return Ok(Vec::new());
    }
    let mut secrets = secrets_of(providers, &providers.chain(address)?)?;
    secrets.retain(|secret| secret.is_given);
    Ok(secrets)
}

fn secrets_of(providers: &KeyProviders<'_>, chain: &Chain<'_>) -> Result<Vec<KeySecret>> {
    Ok(providers.config.key_secrets_of(|address| {
        chain.nodes().any(|node| node.address == *address) && providers.blocks.derives_keys(address)
    })?)
}

fn confirm_chain(providers: &KeyProviders<'_>, address: &Address, chain: &Chain<'_>) -> Result<()> {
    let secrets = secrets_of(providers, chain)?;
    // A verifier is a cached check value that recognizes a confirmed secret. Checking it derives a
    // key from the chain, so use one only if the chain needs no network request.
    let verifier = chain
        .nodes()
        .all(|node| providers.blocks.is_offline(&node.address))
        .then_some(address);
    confirm_secrets(providers, &secrets, verifier)
}

fn confirm_secrets(
    providers: &KeyProviders<'_>,
    secrets: &[KeySecret],
    provider: Option<&Address>,
) -> Result<()> {
    secrets
        .iter()
        .try_for_each(|secret| confirm_secret(providers, secret, provider))?;
    // A method's own secrets, such as its `aad`, are not inputs of the provider's key, so no
    // verifier can recognize them.
    providers
        .config
        .method_secrets()?
        .iter()
        .try_for_each(|secret| confirm_secret(providers, secret, None))
}

/// Reads a secret's `file` or `command` again and compares the values, at most once per variable.
/// A command is not run again if the secret matches its verifier, a cached check value that is
/// computed from a key of `provider`. If `provider` is `None`, no verifier is used.
fn confirm_secret(
    providers: &KeyProviders<'_>,
    secret: &KeySecret,
    provider: Option<&Address>,
) -> Result<()> {
    Ok(providers.user.confirm_once(secret, || {
        if !secret.is_asked {
            return providers.config.confirm(secret);
        }
        let verifier = Verifier::read(providers, secret, provider);
        let is_unattended = secret.is_given && !providers.user.callbacks.can_prompt();
        if !(is_unattended || verifier.is_some_and(|verifier| verifier.matches(providers))) {
            providers.config.confirm(secret)?;
            provider.and_then(|provider| Verifier::write(providers, secret, provider));
        }
        Ok(())
    })?)
}
