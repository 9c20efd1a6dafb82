//! Host services for credentials helpers and ephemeral resources: the secrets and keys of their
//! blocks, and the encrypted store.

pub(crate) mod storage_key;

use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::decode::Decoded;
use keyhost_config::reference::Address;
use keyhost_providers::configured::Configured;
use keyhost_providers::loaded::Loaded;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_storage::{SealedStorage, Storage};
use serde::{Deserialize, Serialize};

use super::key_provider::KeyProviders;
use crate::error::{Error, Result, failure};

/// The bucket of key records, indexed by key provider address.
const BUCKET: &str = "keys";

/// The key providers and store of a configuration.
pub(crate) struct Services<'a> {
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) providers: KeyProviders<'a>,
    /// Whether the store is a file on a CI runner, which no other machine or later job may have.
    pub(crate) is_runners_store: bool,
}

impl<'a> Services<'a> {
    pub(crate) fn new(providers: KeyProviders<'a>, storage: Arc<dyn Storage>) -> Self {
        Self {
            storage,
            providers,
            is_runners_store: false,
        }
    }

    pub(crate) fn config(&self) -> &'a Config {
        self.providers.config()
    }

    /// Opens the encrypted store. Its key is created on first use.
    pub(crate) fn sealed(&self) -> Result<SealedStorage> {
        storage_key::open(&self.providers, &self.storage)
    }

    /// Like [`Self::sealed`], but fails instead of creating a key if `bucket` already has entries.
    pub(crate) fn sealed_for_reading(&self, bucket: &str) -> Result<SealedStorage> {
        storage_key::require_key_for_entries(&*self.storage, bucket)?;
        self.sealed()
    }

    /// Returns a key provider's stable key, which is the same on every call with this store.
    pub(crate) fn key(&self, address: &Address) -> Result<Secret> {
        self.providers.teams().refuse_team(address)?;
        if !self.providers.blocks().is_registered(address) {
            self.config().component(address)?;
        }
        stable_key(self, address)
    }

    /// Loads a block's component and decodes the block.
    pub(crate) fn load(&self, address: &Address) -> Result<Configured> {
        let loaded = self.providers.blocks().load(address)?;
        let decoded = self.config().decode(address, &loaded.descriptor)?;
        self.configure(address, &loaded, decoded)
    }

    /// Reads a block's secrets, resolves its key references, and has the component validate it.
    pub(crate) fn configure(
        &self,
        address: &Address,
        loaded: &Loaded,
        decoded: Decoded,
    ) -> Result<Configured> {
        Configured::of_block(self.config(), address, loaded, decoded, |provider| {
            self.key(provider)
        })
    }
}

#[derive(Serialize, Deserialize)]
struct KeyRecord {
    metadata: StoredMetadata,
    /// The key's SHA-256 digest. It is safe to record, because the store is encrypted.
    digest: String,
}

/// A key provider generates a new key on every call, but can recover an earlier one from its
/// metadata. The host therefore stores the first key's metadata, along with the key's digest to
/// detect a changed passphrase.
fn stable_key(services: &Services<'_>, address: &Address) -> Result<Secret> {
    let providers = &services.providers;
    let storage = services.sealed_for_reading(BUCKET)?;
    let bucket = storage.bucket(BUCKET);
    let name = address.to_string();

    let mut record = bucket.get(&name)?;
    if record.is_none() {
        let output = providers.confirmed(address, |address| providers.new_key(address))?;
        let key = output.keys.encryption_key;
        if services.is_runners_store {
            refuse_random_key(providers, address, &key)?;
        }

        let new = KeyRecord {
            metadata: output.metadata,
            digest: Digest::of(key.expose()).to_string(),
        };
        let new = serde_json::to_vec(&new).map_err(|_| Error::DamagedStorage)?;
        if bucket.set_if_absent(&name, &new)? {
            return Ok(key);
        }
        // Another process won the race, so use its key.
        record = bucket.get(&name)?;
    }

    let record = record.ok_or(Error::DamagedStorage)?;
    let record: KeyRecord =
        serde_json::from_slice(record.expose()).map_err(|_| Error::DamagedStorage)?;
    let key = providers.read_only_key(address, &record.metadata)?.key;
    if Digest::of(key.expose()).to_string() != record.digest {
        return Err(Error::ChangedKey {
            address: address.clone(),
        });
    }
    Ok(key)
}

/// Fails unless every new key of the provider equals `key`, as with `static`. Any other would differ
/// from that of the user's own machine, and be lost with the runner's store.
fn refuse_random_key(providers: &KeyProviders<'_>, address: &Address, key: &Secret) -> Result<()> {
    if providers.new_key(address)?.keys.encryption_key == *key {
        return Ok(());
    }

    Err(failure(message!(
        "refusing to create a key of {address} in the file store of an automated run",
        cause = "the store has no such key yet, and a new one would differ from that of every other machine",
        help = "share one store with `storage \"redis\"`, or use a `static` key provider; see docs/tokens/leases.md#keys-belong-to-a-store"
    )))
}
