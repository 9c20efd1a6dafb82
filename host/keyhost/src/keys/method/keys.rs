//! Resolves a method's keys, which are either literal or from a key provider.

use keyhost_config::decode::KeySource;
use keyhost_config::reference::Address;
use keyhost_secrets::secret::Secret;

use crate::error::{Error, Result};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::{StoredMetadata, listed};
use crate::keys::key_provider::output::{DecryptionKey, Output};
use crate::keys::key_provider::round_trip::Recovery;

/// A new key for encrypting a single file.
#[derive(Default)]
pub(crate) struct NewKey {
    /// The encryption key, or `None` if the method takes no key.
    pub(super) key: Option<Secret>,
    /// The key that a reader of the file will get, if there is one.
    pub(super) decryption_key: Option<Secret>,
    pub(crate) metadata: StoredMetadata,
}

/// For a key that is known to be recoverable.
impl From<&Output> for NewKey {
    fn from(output: &Output) -> Self {
        let key = Some(output.keys.encryption_key.clone());
        Self {
            decryption_key: key.clone(),
            key,
            metadata: output.metadata.clone(),
        }
    }
}

/// Obtains a new key, if the method takes one.
pub(crate) fn new_key(source: Option<&KeySource>, providers: &KeyProviders<'_>) -> Result<NewKey> {
    Ok(match source {
        None => NewKey::default(),
        Some(KeySource::Literal(pair)) => NewKey {
            key: Some(pair.encryption_key.clone()),
            decryption_key: pair.decryption_key.clone(),
            metadata: StoredMetadata::new(),
        },
        Some(KeySource::Provider(address)) => {
            let (output, recovery) =
                providers.confirmed(address, |address| providers.generate(address))?;
            let key = output.keys.encryption_key;
            NewKey {
                decryption_key: match recovery {
                    Recovery::Verified | Recovery::Denied(_) => Some(key.clone()),
                    Recovery::OneWay(_) => None,
                },
                key: Some(key),
                metadata: output.metadata,
            }
        }
    })
}

/// Looks up a key provider's key for existing data.
pub(crate) type KeyLookup<'a> = &'a dyn Fn(&Address) -> Result<DecryptionKey>;

/// Returns the key for existing data, and a description of it for error messages.
pub(super) fn stored(source: &KeySource, find: KeyLookup<'_>) -> Result<(Secret, String)> {
    match source {
        KeySource::Literal(pair) => {
            let key = pair.decryption_key.clone();
            let missing = || Error::Method("the literal keys have no decryption_key".to_owned());
            Ok((key.ok_or_else(missing)?, "the literal key".to_owned()))
        }
        KeySource::Provider(address) => {
            let found = find(address)?;
            let mut name = format!("the key of {address}");
            if !found.metadata_keys.is_empty() {
                name += &format!(" (metadata {})", listed(&found.metadata_keys));
            }
            Ok((found.key, name))
        }
    }
}
