//! Stable keys. A key provider generates a new key on every call, but can recover an earlier one
//! from its metadata. The host therefore stores the first key's metadata, along with the key's
//! digest to detect a changed passphrase.

use keyhost_config::reference::Address;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_storage::SealedStorage;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::StoredMetadata;

/// The bucket of key records, indexed by key provider address.
pub(super) const BUCKET: &str = "keys";

#[derive(Serialize, Deserialize)]
struct KeyRecord {
    metadata: StoredMetadata,
    /// The key's SHA-256 digest. It is safe to record, because the store is encrypted.
    digest: String,
}

/// Returns the key, and whether this call created it.
pub(super) fn get(
    providers: &KeyProviders<'_>,
    storage: &SealedStorage,
    address: &Address,
) -> Result<(Secret, bool)> {
    let (bucket, name) = (storage.bucket(BUCKET), address.to_string());
    let mut record = bucket.get(&name)?;
    if record.is_none() {
        let output = providers.confirmed(address, |address| providers.new_key(address))?;
        let key = output.keys.encryption_key;
        let new = KeyRecord {
            metadata: output.metadata,
            digest: Digest::of(key.expose()).to_string(),
        };
        let new = serde_json::to_vec(&new).map_err(|_| Error::DamagedStorage)?;
        if bucket.set_if_absent(&name, &new)? {
            return Ok((key, true));
        }
        // Another process won the race, so use its key.
        record = bucket.get(&name)?;
    }
    let record = record.ok_or(Error::DamagedStorage)?;
    let record: KeyRecord =
        serde_json::from_slice(record.expose()).map_err(|_| Error::DamagedStorage)?;
    let key = providers.decryption_key(address, &record.metadata)?.key;
    if Digest::of(key.expose()).to_string() != record.digest {
        return Err(Error::ChangedKey {
            address: address.clone(),
        });
    }
    Ok((key, false))
}
