//! The proof that a write has passed the rules, without which keyhost's commands get no key for it.
//!
//! The rules compare the metadata of a new key with that of the stored data, so the key must exist
//! before they have allowed it. Until then, a command sees only its metadata, from
//! [`KeyProviders::new_metadata`] or a [`PreparedKey`].
//!
//! The rules are in `keyhost-tofu`, and Rust cannot restrict a constructor to one function of another
//! crate. So the `clippy.toml` of that crate, which the program shares, forbids [`Permit::grant`]
//! outside `rules::admit`. It also forbids the calls with which an embedder gets a key, such as
//! [`KeyProviders::new_key`].

use keyhost_config::reference::Address;
use keyhost_providers::{GeneratedKey, Output, StoredMetadata};

use crate::error::Result;
use crate::key_provider::KeyProviders;
use crate::method::NewKey;

/// Allows one write with the keys of one configuration.
pub struct Permit<'a>(&'a KeyProviders<'a>);

impl<'a> Permit<'a> {
    /// Call this only once every rule has allowed the write.
    pub fn grant(providers: &'a KeyProviders<'a>) -> Self {
        Self(providers)
    }

    /// The one key for everything that the command encrypts with this provider.
    pub fn session_key(&self, address: &Address) -> Result<Output> {
        let providers = self.0;
        providers
            .confirmed(address, |address| providers.session_key(address))
            .map_err(|error| providers.explain_failed_write(error))
    }

    /// A key of its own for a single file.
    pub fn file_key(&self, address: &Address) -> Result<GeneratedKey> {
        self.0.file_key(address)
    }

    /// Makes the key that the rules have examined usable.
    pub fn release(&self, PreparedKey(key): PreparedKey) -> PermittedKey {
        PermittedKey(key)
    }
}

/// A new key for a single file. Only its metadata is available without a [`Permit`].
pub struct PreparedKey(pub(crate) NewKey);

impl PreparedKey {
    /// The metadata that the file will store.
    pub fn metadata(&self) -> &StoredMetadata {
        &self.0.metadata
    }
}

/// A [`PreparedKey`] with which the file may be encrypted.
pub struct PermittedKey(pub(crate) NewKey);
