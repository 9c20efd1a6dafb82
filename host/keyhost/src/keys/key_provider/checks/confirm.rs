//! Confirms a secret before it encrypts anything, because data that is encrypted with a mistyped or
//! stale passphrase is lost.
//!
//! The secret's *source*, its variable's `file` or `command`, is read again and the two values are
//! compared. That happens at most once for each variable. A command may prompt, so it is not run
//! again in two cases:
//!
//! - The secret matches the [`Verifier`] of the last confirmed secret.
//! - The secret was *given*, in the environment or on the command line, and nobody can be prompted.
//!
//! What a difference means depends on the [`Class`] of the provider that gets the secret:
//!
//! | Provider | Its secret is | A second value that differs |
//! |---|---|---|
//! | Offline (`is_offline`), such as `pbkdf2` | An input of the key | Is refused |
//! | A network component (`is_network`) | An input, or a token | Must recover the same key |
//! | Any other, such as a KMS | A credential | Is never read |
//!
//! `derives_keys` is true for the first two rows.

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

/// Implements [`KeyProviders::confirm`]: confirms now whatever may encrypt later.
pub(crate) fn confirm_all(providers: &KeyProviders<'_>) -> Result<()> {
    confirm_store_secrets(providers)?;
    // If this process gets its keys from an agent, the agent confirms the secrets.
    if providers.config.key_secrets()?.is_empty() || providers.is_remote() {
        return Ok(());
    }

    // Whole chains come first, because a variable is confirmed only once, and only a chain can use
    // a verifier.
    let decrypting = confirm_targets(providers)?;
    confirm_network_keys_of_plugins(providers)?;

    // That leaves offline providers that no target names, such as an ephemeral resource's.
    let remaining = providers.config.key_secrets_of(|address| {
        !decrypting.contains(address) && providers.blocks.is_offline(address)
    })?;
    require_same(providers, &remaining)?;
    require_same(providers, &providers.config.method_secrets()?)
}

/// Confirms the secrets that were read only for the store of tokens and leases. The store ignores
/// `TF_ENCRYPTION`, so it may use a block that this variable has replaced for everything else.
fn confirm_store_secrets(providers: &KeyProviders<'_>) -> Result<()> {
    let Some(store_config) = providers.config.without_override() else {
        return Ok(());
    };

    let store = providers.for_config(store_config);
    let used = providers.config.key_secrets()?;
    let is_used = |name: &str| used.iter().any(|secret| secret.variable == name);
    let mut secrets = store_config.key_secrets_of(|address| store.blocks.is_offline(address))?;
    // A given secret is listed whether or not the store has read it.
    secrets.retain(|secret| !secret.is_given && !is_used(&secret.variable));
    require_same(&store, &secrets)
}

/// Confirms the providers that encrypt states and plans. Returns those that a fallback or a remote
/// state names. Decrypting needs no confirmation, because a wrong secret loses nothing.
fn confirm_targets(providers: &KeyProviders<'_>) -> Result<BTreeSet<Address>> {
    // The state comes first, so a variable that several targets share gets the state's verifier.
    let mut names: Vec<_> = providers.config.targets().collect();
    names.sort_by_key(|name| *name != TargetName::State);

    let mut decrypting = BTreeSet::new();
    for name in &names {
        // Invalid targets and blocks are skipped here. They are reported when their key is needed.
        let Ok(target) = providers.config.target(name) else {
            continue;
        };

        for (position, named) in target.methods.iter().enumerate() {
            let Some(address) = named.method.key_provider() else {
                continue;
            };
            let is_fallback = position > 0;
            if is_fallback || matches!(target.name, TargetName::Remote(_)) {
                decrypting.insert(address.clone());
            } else if let Ok(chain) = providers.chain(address) {
                confirm_ahead(providers, address, &chain)?;
            }
        }
    }
    Ok(decrypting)
}

/// Confirms the network components from which a credentials helper or an ephemeral resource takes a
/// key. Such a plugin may use its key in another process.
fn confirm_network_keys_of_plugins(providers: &KeyProviders<'_>) -> Result<()> {
    for plugin in providers.config.providers_in_use().unwrap_or_default() {
        if plugin.plugin() == PluginKind::KeyProvider {
            continue;
        }

        for address in providers.config.providers_behind(&plugin) {
            if address != plugin
                && is_network(providers, &address)
                && let Ok(chain) = providers.chain(&address)
            {
                confirm_ahead(providers, &address, &chain)?;
            }
        }
    }
    Ok(())
}

/// Confirms the secrets of a key that may never be needed.
fn confirm_ahead(providers: &KeyProviders<'_>, address: &Address, chain: &Chain<'_>) -> Result<()> {
    match confirm_chain(providers, address, chain) {
        // This variant reports a secret that differs, or a source that cannot be read.
        Err(error @ Error::Config(_)) => Err(error),
        // Other errors come from creating a key to test a token. A user who cannot create one can
        // still decrypt, and a request for a new key repeats the check.
        Err(_) | Ok(()) => Ok(()),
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

/// The secrets that may be inputs of a chain's key.
fn secrets_of(providers: &KeyProviders<'_>, chain: &Chain<'_>) -> Result<Vec<KeySecret>> {
    Ok(providers.config.key_secrets_of(|address| {
        chain.nodes().any(|node| node.address == *address) && providers.blocks.derives_keys(address)
    })?)
}

/// Confirms the secrets with which the provider at `address` would encrypt. `chain` is its chain.
pub(crate) fn confirm_chain(
    providers: &KeyProviders<'_>,
    address: &Address,
    chain: &Chain<'_>,
) -> Result<()> {
    let secrets = secrets_of(providers, chain)?;

    // Checking a verifier derives a key from the chain, so use one only if that sends no request.
    let verifying_provider = chain
        .nodes()
        .all(|node| providers.blocks.is_offline(&node.address))
        .then_some(address);
    for secret in &secrets {
        if let Some(other) = read_again(providers, secret, verifying_provider)? {
            require_credential(providers, address, secret, &other)?;
        }
    }

    // A method's own secrets, such as its `aad`, are not inputs of the provider's key, so no
    // verifier can recognize them.
    require_same(providers, &providers.config.method_secrets()?)
}

/// Fails unless each source has the same value again. No verifier is used, and no token accepted.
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
    let proven = &providers.keys.proven_credentials;
    proven.get_or_try_insert(&id, || {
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

        // Evaluate the block again, with the other value in place of the first.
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

    // Call the providers directly, because the cached responses were obtained with the first value.
    let request = WantedKey::Stored(&new.metadata);
    let stored = chain.evaluate(request, Strength::Any, |node, inputs, graph| {
        node.provider.provide(request, inputs, graph).map(Arc::new)
    })?;
    Ok(stored.compute(&providers.keys.derived)? == new.keys.encryption_key)
}

/// Reads a secret's source again, and returns the second value if it differs from the first.
///
/// `provider` is the one whose key computes the secret's verifier. With `None`, no verifier is
/// used, and a stored one is erased.
fn read_again(
    providers: &KeyProviders<'_>,
    secret: &KeySecret,
    provider: Option<&Address>,
) -> SecondRead {
    let read = || Ok(providers.config.read_again(secret)?.map(Arc::new));
    providers.user.confirm_once(secret, || {
        let is_from_command = secret.is_asked;
        if !is_from_command {
            return read();
        }

        let verifier = Verifier::read_or_erase(providers, secret, provider);
        let is_unattended = secret.is_given && !providers.user.callbacks.can_prompt();
        if is_unattended || verifier.is_some_and(|verifier| verifier.matches(providers)) {
            return Ok(None);
        }

        let other = read()?;
        if other.is_none()
            && let Some(provider) = provider
        {
            Verifier::write(providers, secret, provider);
        }
        Ok(other)
    })
}

/// Recognizes the secret that was last confirmed by a 16-bit check value, stored in the cache.
/// The check value is computed from a key of the configured provider, so testing a guessed secret
/// against it costs as much as testing the guess against a state. A wrong secret passes once in
/// 65,536 tries.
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
    fn read_or_erase(
        providers: &KeyProviders<'_>,
        secret: &KeySecret,
        provider: Option<&Address>,
    ) -> Option<Self> {
        let cache = &providers.blocks.components.cache;
        let name = cache_key(providers.config, secret);
        let bytes = cache.note(name).filter(|bytes| !bytes.is_empty())?;

        let derivation = provider.and_then(|provider| describe_derivation(providers, provider));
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
            .is_ok_and(|found| check_value(&found.key) == self.check)
    }

    /// Stores a verifier for a confirmed secret. A failure is harmless: the next command confirms
    /// the secret by reading its source again.
    fn write(providers: &KeyProviders<'_>, secret: &KeySecret, provider: &Address) -> Option<()> {
        let output = providers.session_key(provider).ok()?;
        let verifier = Self {
            provider: provider.to_string(),
            derivation: describe_derivation(providers, provider)?,
            check: check_value(&output.keys.encryption_key),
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

fn describe_derivation(providers: &KeyProviders<'_>, provider: &Address) -> Option<String> {
    let (new, _) = providers.explain(provider, &Purpose::Encrypt).ok()?;
    Some(new)
}

/// Names a verifier by its variable and the configuration's directory.
fn cache_key(config: &Config, secret: &KeySecret) -> Digest {
    let directory = config.directory().join(".");
    let directory = directory
        .canonicalize()
        .or_else(|_| path::absolute(directory))
        .unwrap_or_default();
    Digest::of(format!("{} in {}", secret.variable, directory.display()).as_bytes())
}

/// The value depends only on the key, so a process that already has the key learns nothing from it.
fn check_value(key: &Secret) -> [u8; 2] {
    let input = Zeroizing::new([b"keyhost verifier".as_slice(), key.expose()].concat());
    let [first, second, ..] = *Digest::of(&input).as_bytes();
    [first, second]
}
