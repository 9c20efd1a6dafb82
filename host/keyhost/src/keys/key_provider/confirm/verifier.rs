//! Recognizes a secret, such as a passphrase, that was last confirmed by reading its source
//! again. It is recognized by a 16-bit check value, stored in the cache.
//!
//! The check value is computed from a key of the configured provider, so testing a guessed
//! secret against it costs as much as testing the guess against a state.

use std::path;

use keyhost_config::reference::Address;
use keyhost_config::{Config, KeySecret};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::keys::key_provider::metadata::{Purpose, StoredMetadata};
use crate::keys::key_provider::providers::KeyProviders;

#[derive(Serialize, Deserialize)]
pub(super) struct Verifier {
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
    pub(super) fn read(
        providers: &KeyProviders<'_>,
        secret: &KeySecret,
        provider: Option<&Address>,
    ) -> Option<Self> {
        let (cache, name) = (
            &providers.blocks.components.cache,
            cache_key(providers.config, secret),
        );
        let bytes = cache.note(name).filter(|bytes| !bytes.is_empty())?;
        let derivation = provider.and_then(|provider| derivation(providers, provider));
        let verifier = serde_json::from_slice::<Self>(&bytes).ok();
        let verifier =
            verifier.filter(|verifier| Some(&verifier.derivation) == derivation.as_ref());
        if verifier.is_none() {
            cache.set_note(name, &[]);
        }
        verifier
    }

    pub(super) fn matches(&self, providers: &KeyProviders<'_>) -> bool {
        let address = self.provider.parse::<Address>().ok();
        let found =
            address.and_then(|address| providers.decryption_key(&address, &self.metadata).ok());
        found.is_some_and(|found| check(&found.key) == self.check)
    }

    /// Stores a verifier for a confirmed secret. A failure is harmless: the next command confirms
    /// the secret by reading its source again.
    pub(super) fn write(
        providers: &KeyProviders<'_>,
        secret: &KeySecret,
        provider: &Address,
    ) -> Option<()> {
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
    Some(providers.explain(provider, &Purpose::Encrypt).ok()?.0)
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
