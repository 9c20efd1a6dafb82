//! The storage with its key at hand. Each value is encrypted for its own place: none
//! can be read, changed, or put in another's.

use std::sync::Arc;

use keyhost_secrets::crypto::aead;
use keyhost_secrets::secret::Secret;

use crate::error::StorageError;
use crate::storage::Storage;

/// The length of the storage's key, in bytes.
pub const KEY_LENGTH: usize = 32;

/// A storage and its key.
#[derive(Clone)]
pub struct SealedStorage {
    storage: Arc<dyn Storage>,
    key: Secret,
}

/// One bucket of it. Names of buckets and keys are not encrypted.
#[derive(Clone)]
pub struct Bucket {
    storage: SealedStorage,
    name: Arc<str>,
}

impl SealedStorage {
    /// A storage with a key of [`KEY_LENGTH`].
    pub fn new(storage: Arc<dyn Storage>, key: Secret) -> Self {
        Self { storage, key }
    }

    /// A bucket by its name.
    pub fn bucket(&self, name: &str) -> Bucket {
        Bucket {
            storage: self.clone(),
            name: name.into(),
        }
    }
}

impl Bucket {
    /// The value of a key.
    ///
    /// # Errors
    /// [`StorageError`], also where the value does not decrypt.
    pub fn get(&self, key: &str) -> Result<Option<Secret>, StorageError> {
        let Some(mut value) = self.storage.storage.get(&self.name, key)? else {
            return Ok(None);
        };
        let opened = aead::open_in_place(&self.storage.key, &mut value, &self.place(key));
        opened.map_err(|_| {
            StorageError::Changed(format!("{} in {}", key.escape_debug(), self.name))
        })?;
        Ok(Some(Secret::new(value)))
    }

    /// Sets or replaces a value.
    pub fn set(&self, key: &str, value: &[u8]) -> Result<(), StorageError> {
        let sealed = self.seal(key, value)?;
        self.storage.storage.set(&self.name, key, &sealed)
    }

    /// Sets a value where there is none. `false`: there is one.
    pub fn set_if_absent(&self, key: &str, value: &[u8]) -> Result<bool, StorageError> {
        let sealed = self.seal(key, value)?;
        self.storage.storage.set_if_absent(&self.name, key, &sealed)
    }

    /// Deletes a key, where there is one.
    pub fn delete(&self, key: &str) -> Result<(), StorageError> {
        self.storage.storage.delete(&self.name, key)
    }

    /// Whether there is a key.
    pub fn exists(&self, key: &str) -> Result<bool, StorageError> {
        self.storage.storage.exists(&self.name, key)
    }

    /// All keys, sorted.
    pub fn keys(&self) -> Result<Vec<String>, StorageError> {
        self.storage.storage.keys(&self.name)
    }

    fn seal(&self, key: &str, value: &[u8]) -> Result<Vec<u8>, StorageError> {
        let value = Secret::from(value).into_bytes();
        let sealed = aead::seal_in_place(&self.storage.key, value, &self.place(key));
        sealed.map_err(|error| StorageError::Failed(self.name.to_string(), error.to_string()))
    }

    /// The associated data. No name of a bucket has a zero byte.
    fn place(&self, key: &str) -> Vec<u8> {
        [self.name.as_bytes(), b"\0", key.as_bytes()].concat()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::{KEY_LENGTH, SealedStorage};
    use crate::{MemoryStorage, Storage};
    use keyhost_secrets::secret::Secret;

    fn sealed(storage: &Arc<MemoryStorage>, key: u8) -> SealedStorage {
        let key = Secret::new(vec![key; KEY_LENGTH]);
        SealedStorage::new(Arc::clone(storage) as _, key)
    }

    #[test]
    fn a_value_opens_in_its_own_place_alone() {
        let storage = Arc::new(MemoryStorage::default());
        let bucket = sealed(&storage, 1).bucket("a");
        bucket.set("k", b"value").expect("set");
        assert_eq!(
            bucket.get("k").expect("get"),
            Some(Secret::from(&b"value"[..]))
        );
        assert_eq!(bucket.get("other").expect("get"), None);
        assert!(!bucket.set_if_absent("k", b"new").expect("set"));

        let record = storage.get("a", "k").expect("get").expect("record");
        assert!(!record.windows(5).any(|window| window == b"value"));
        let mut changed = record.clone();
        changed[20] ^= 1;
        for (bucket, key, value) in [
            ("a", "other", &record[..]),
            ("b", "k", &record),
            ("a", "k", &changed),
            ("a", "k", &record[1..]),
            ("a", "k", b"value"),
            ("a", "k", b""),
        ] {
            storage.set(bucket, key, value).expect("set");
            let opened = sealed(&storage, 1).bucket(bucket).get(key);
            let error = opened.expect_err("another place").to_string();
            assert!(
                error.contains("cannot decrypt the store's entry"),
                "{error}"
            );
        }
        storage.set("a", "k", &record).expect("set");
        assert!(sealed(&storage, 2).bucket("a").get("k").is_err());
        assert!(bucket.get("k").is_ok());
    }
}
