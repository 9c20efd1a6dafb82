//! Data that is encrypted with a mistyped or stale passphrase is lost. So before a secret encrypts
//! anything, its `file` or `command` is read again and the two values are compared.
//!
//! A command may prompt, so it is not run again if the secret matches the verifier of the last
//! confirmed secret. Nor is it run if the secret came from the environment or the command line and
//! prompting is impossible.

use std::collections::BTreeSet;
use std::path;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_config::{Config, KeySecret};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::chain::Chain;
use crate::keys::key_provider::metadata::{Purpose, StoredMetadata};

/// Implements [`KeyProviders::confirm`].
pub(crate) fn confirm_all(providers: &KeyProviders<'_>) -> Result<()> {
    if providers.config.key_secrets()?.is_empty() || providers.is_remote() {
        return Ok(());
    }

    let mut names: Vec<_> = providers.config.targets().collect();
    names.sort_by_key(|name| *name != TargetName::State);

    let mut decrypt_only = BTreeSet::new();
    for name in &names {
        // Invalid targets and blocks are skipped here. They are reported when their key is needed.
        let Ok(target) = providers.config.target(name) else {
            continue;
        };

        for (position, named) in target.methods.iter().enumerate() {
            let Some(address) = named.method.key_provider() else {
                continue;
            };
            if position > 0 || matches!(target.name, TargetName::Remote(_)) {
                decrypt_only.insert(address.clone());
            } else if let Ok(chain) = providers.chain(address) {
                confirm_chain(providers, address, &chain)?;
            }
        }
    }

    let others = providers.config.key_secrets_of(|address| {
        !decrypt_only.contains(address) && providers.blocks.derives_keys(address)
    })?;
    confirm_secrets(providers, &others, None)
}

/// The secrets of a provider's chain whose value came from the environment or the command line
/// instead of their `command` or `file`.
pub(crate) fn given_secrets(
    providers: &KeyProviders<'_>,
    address: &Address,
) -> Result<Vec<KeySecret>> {
    // Return early to avoid evaluating the chain. `key_secrets` lists only the secrets that are
    // known so far, but an overridden secret is known without reading its source.
    let is_any_given = providers
        .config
        .key_secrets()?
        .iter()
        .any(|secret| secret.is_given);
    if !is_any_given {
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

pub(crate) fn confirm_chain(
    providers: &KeyProviders<'_>,
    address: &Address,
    chain: &Chain<'_>,
) -> Result<()> {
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
    for secret in secrets {
        confirm_secret(providers, secret, provider)?;
    }

    // A method's own secrets, such as its `aad`, are not inputs of the provider's key, so no
    // verifier can recognize them.
    for secret in &providers.config.method_secrets()? {
        confirm_secret(providers, secret, None)?;
    }
    Ok(())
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
        if is_unattended || verifier.is_some_and(|verifier| verifier.matches(providers)) {
            return Ok(());
        }

        providers.config.confirm(secret)?;
        if let Some(provider) = provider {
            Verifier::write(providers, secret, provider);
        }
        Ok(())
    })?)
}

/// Recognizes the secret that was last confirmed by a 16-bit check value, stored in the cache.
/// The check value is computed from a key of the configured provider, so testing a guessed secret
/// against it costs as much as testing the guess against a state.
#[derive(Serialize, Deserialize)]
struct Verifier {
    provider: String,
    /// Describes the derivation and its cost.
    derivation: String,
    metadata: StoredMetadata,
    check: [u8; 2],
}

impl Verifier {
    /// Reads the secret's verifier from the cache. If the verifier has an older format, or was
    /// computed with a key derivation other than that of `provider`, erases it and returns `None`,
    /// because it may allow cheaper guesses of the secret.
    fn read(
        providers: &KeyProviders<'_>,
        secret: &KeySecret,
        provider: Option<&Address>,
    ) -> Option<Self> {
        let cache = &providers.blocks.components.cache;
        let name = cache_key(providers.config, secret);
        let bytes = cache.note(name).filter(|bytes| !bytes.is_empty())?;

        let derivation = provider.and_then(|provider| derivation(providers, provider));
        let verifier = serde_json::from_slice::<Self>(&bytes)
            .ok()
            .filter(|verifier| Some(&verifier.derivation) == derivation.as_ref());

        if verifier.is_none() {
            cache.set_note(name, &[]);
        }
        verifier
    }

    fn matches(&self, providers: &KeyProviders<'_>) -> bool {
        let Ok(address) = self.provider.parse::<Address>() else {
            return false;
        };
        providers
            .decryption_key(&address, &self.metadata)
            .is_ok_and(|found| check(&found.key) == self.check)
    }

    /// Stores a verifier for a confirmed secret. A failure is harmless: the next command confirms
    /// the secret by reading its source again.
    fn write(providers: &KeyProviders<'_>, secret: &KeySecret, provider: &Address) -> Option<()> {
        let output = providers.session_key(provider).ok()?;
        let verifier = Self {
            provider: provider.to_string(),
            derivation: derivation(providers, provider)?,
            check: check(&output.keys.encryption_key),
            metadata: output.metadata,
        };

        let bytes = serde_json::to_vec(&verifier).ok()?;
        providers
            .blocks
            .components
            .cache
            .set_note(cache_key(providers.config, secret), &bytes);
        Some(())
    }
}

fn derivation(providers: &KeyProviders<'_>, provider: &Address) -> Option<String> {
    let (new, _) = providers.explain(provider, &Purpose::Encrypt).ok()?;
    Some(new)
}

fn cache_key(config: &Config, secret: &KeySecret) -> Digest {
    let directory = config.directory().join(".");
    let directory = directory
        .canonicalize()
        .or_else(|_| path::absolute(directory))
        .unwrap_or_default();
    Digest::of(format!("{} in {}", secret.variable, directory.display()).as_bytes())
}

/// Computes the check value. It depends only on the key, so a process that already has the key
/// learns nothing from it.
fn check(key: &Secret) -> [u8; 2] {
    let input = Zeroizing::new([b"keyhost verifier".as_slice(), key.expose()].concat());
    let [first, second, ..] = *Digest::of(&input).as_bytes();
    [first, second]
}
