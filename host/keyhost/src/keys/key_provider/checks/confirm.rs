//! Data that is encrypted with a mistyped or stale passphrase is lost. So before a secret encrypts
//! anything, its `file` or `command` is read again and the two values are compared.
//!
//! A command may prompt, so it is not run again if the secret matches the verifier of the last
//! confirmed secret. Nor is it run if the secret came from the environment or the command line and
//! prompting is impossible.
//!
//! A network component's secret may instead be a token that differs each time. It is accepted if
//! the second value recovers a key that was created with the first.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::{mem, path};

use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;
use keyhost_config::{Config, KeySecret, OtherValue};
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Explain, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::error::{Error, Result};
use crate::keys::callbacks::SecondRead;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::chain::{Chain, Strength};
use crate::keys::key_provider::class::Class;
use crate::keys::key_provider::metadata::{Purpose, StoredMetadata};
use crate::keys::key_provider::output::Output;
use crate::keys::key_provider::provider::WantedKey;

/// Implements [`KeyProviders::confirm`].
pub(crate) fn confirm_all(providers: &KeyProviders<'_>) -> Result<()> {
    confirm_replaced(providers)?;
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
                confirm_ahead(providers, address, &chain)?;
            }
        }
    }

    // A credentials helper or an ephemeral resource may use its key in another process.
    for user in providers.config.providers_in_use().unwrap_or_default() {
        if user.plugin() == PluginKind::KeyProvider {
            continue;
        }
        for address in providers.config.providers_behind(&user) {
            if address != user
                && is_network(providers, &address)
                && let Ok(chain) = providers.chain(&address)
            {
                confirm_ahead(providers, &address, &chain)?;
            }
        }
    }

    let others = providers.config.key_secrets_of(|address| {
        !decrypt_only.contains(address) && providers.blocks.is_offline(address)
    })?;
    require_same(providers, &others)?;
    require_same(providers, &providers.config.method_secrets()?)
}

/// Confirms the secrets that were read only for the store, which ignores `TF_ENCRYPTION`.
fn confirm_replaced(providers: &KeyProviders<'_>) -> Result<()> {
    let Some(files) = providers.config.without_override() else {
        return Ok(());
    };

    let own = providers.for_config(files);
    let used = providers.config.key_secrets()?;
    let is_used = |name: &str| used.iter().any(|secret| secret.variable == name);
    let mut secrets = files.key_secrets_of(|address| own.blocks.is_offline(address))?;
    secrets.retain(|secret| !secret.is_given && !is_used(&secret.variable));
    require_same(&own, &secrets)
}

/// Confirms the secrets of a key that may never be needed. A user who cannot create it can still
/// decrypt, and a request for it repeats the check.
fn confirm_ahead(providers: &KeyProviders<'_>, address: &Address, chain: &Chain<'_>) -> Result<()> {
    match confirm_chain(providers, address, chain) {
        Err(error @ Error::Config(_)) => Err(error),
        _ => Ok(()),
    }
}

fn is_network(providers: &KeyProviders<'_>, address: &Address) -> bool {
    providers.blocks.class(address) == Some(Class::Network)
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
    for secret in &secrets {
        if let Some(other) = read_again(providers, secret, verifier)? {
            require_credential(providers, address, secret, &other)?;
        }
    }

    // A method's own secrets, such as its `aad`, are not inputs of the provider's key, so no
    // verifier can recognize them.
    require_same(providers, &providers.config.method_secrets()?)
}

fn require_same(providers: &KeyProviders<'_>, secrets: &[KeySecret]) -> Result<()> {
    for secret in secrets {
        if let Some(other) = read_again(providers, secret, None)? {
            return Err(other.error.clone().into());
        }
    }
    Ok(())
}

/// Accepts a secret's two values only if a network component gets the same key with both.
fn require_credential(
    providers: &KeyProviders<'_>,
    address: &Address,
    secret: &KeySecret,
    other: &OtherValue,
) -> Result<()> {
    let blocks = providers.config.providers_behind(address);
    let is_sent = providers
        .config
        .key_secrets_of(|block| blocks.contains(block) && is_network(providers, block))?
        .iter()
        .any(|sent| sent.variable == secret.variable);
    if !is_sent {
        return Err(other.error.clone().into());
    }

    let id = (address.clone(), secret.variable.clone());
    providers.keys.credentials.get_or_try_insert(&id, || {
        let new = providers.session_key(address)?;
        let cause = match recovers(providers, address, other, &new) {
            Ok(true) => return Ok(()),
            Ok(false) => None,
            Err(error) => Some(error.explain().without_help()),
        };

        let cause = message!(
            "the second value does not recover a key that {address} created with the first",
            causes = cause
        );
        Err(ConfigError::from(other.error.explain().cause(&cause)).into())
    })
}

/// Whether the chain gets the `new` key from its metadata with the `other` value of a secret.
fn recovers(
    providers: &KeyProviders<'_>,
    address: &Address,
    other: &OtherValue,
    new: &Output,
) -> Result<bool> {
    let mut chain = providers.chain(address)?;
    for node in chain.levels.iter_mut().flatten() {
        if !providers.blocks.derives_keys(&node.address) {
            continue;
        }

        let decoded = providers
            .config
            .decode_with(other, &node.address, &node.descriptor)?;
        let references: Vec<_> = node.references().cloned().collect();
        let first = mem::replace(&mut node.decoded, decoded);
        // Only secrets may differ. A plain attribute could name another master key.
        if first.attributes != node.decoded.attributes || !node.references().eq(&references) {
            return Ok(false);
        }
    }

    // The cached responses were obtained with the first value.
    let request = WantedKey::Stored(&new.metadata);
    let stored = chain.evaluate(request, Strength::Any, |node, inputs, graph| {
        node.provider.provide(request, inputs, graph).map(Arc::new)
    })?;
    Ok(stored.compute(&providers.keys.derived)? == new.keys.encryption_key)
}

/// Reads a secret's `file` or `command` again and compares the values, at most once per variable.
/// A command is not run again if the secret matches its verifier, a cached check value that is
/// computed from a key of `provider`. If `provider` is `None`, no verifier is used.
fn read_again(
    providers: &KeyProviders<'_>,
    secret: &KeySecret,
    provider: Option<&Address>,
) -> SecondRead {
    let read = || Ok(providers.config.read_again(secret)?.map(Arc::new));
    providers.user.confirm_once(secret, || {
        if !secret.is_asked {
            return read();
        }

        let verifier = Verifier::read(providers, secret, provider);
        let is_unattended = secret.is_given && !providers.user.callbacks.can_prompt();
        if is_unattended || verifier.is_some_and(|verifier| verifier.matches(providers)) {
            return Ok(None);
        }

        let other = read()?;
        if let (None, Some(provider)) = (&other, provider) {
            Verifier::write(providers, secret, provider);
        }
        Ok(other)
    })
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
