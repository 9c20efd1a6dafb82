//! A key that stays the same. A key provider makes a new key at every call, and its
//! metadata brings an earlier one back: the host keeps the first metadata, and the key's
//! digest, by which another passphrase is noticed.

use keyhost_config::reference::Address;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_storage::SealedStorage;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::key_provider::KeyProviders;
use crate::key_provider::metadata::StoredMetadata;

/// Where the storage has them, by address.
pub(super) const BUCKET: &str = "keys";

#[derive(Serialize, Deserialize)]
struct Kept {
    metadata: StoredMetadata,
    /// SHA-256. The storage is encrypted.
    digest: String,
}

pub(super) fn get(
    providers: &KeyProviders<'_>,
    storage: &SealedStorage,
    address: &Address,
) -> Result<Secret> {
    let (bucket, name) = (storage.bucket(BUCKET), address.to_string());
    let mut kept = bucket.get(&name)?;
    if kept.is_none() {
        let output = providers.confirmed(address, |address| providers.new_key(address))?;
        let key = output.keys.encryption_key;
        let new = Kept {
            metadata: output.metadata,
            digest: Digest::of(key.expose()).to_string(),
        };
        let new = serde_json::to_vec(&new).map_err(|_| Error::DamagedStorage)?;
        if bucket.set_if_absent(&name, &new)? {
            return Ok(key);
        }
        // Another process was first, and its key counts.
        kept = bucket.get(&name)?;
    }
    let kept = kept.ok_or(Error::DamagedStorage)?;
    let kept: Kept = serde_json::from_slice(kept.expose()).map_err(|_| Error::DamagedStorage)?;
    let key = providers.decryption_key(address, &kept.metadata)?.key;
    if Digest::of(key.expose()).to_string() != kept.digest {
        return Err(Error::ChangedKey {
            address: address.clone(),
        });
    }
    Ok(key)
}
