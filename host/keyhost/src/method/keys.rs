//! Where a method's keys come from: written out, or of key providers.

use keyhost_config::decode::KeySource;
use keyhost_config::reference::Address;
use keyhost_secrets::secret::Secret;

use crate::error::{Error, Result};
use crate::key_provider::KeyProviders;
use crate::key_provider::metadata::{StoredMetadata, listed};
use crate::key_provider::output::DecryptionKey;
use crate::key_provider::round_trip::Recovery;

/// What one file alone is encrypted with.
#[derive(Default)]
pub(crate) struct FreshKey {
    /// `None`: the method takes no key.
    pub(super) key: Option<Secret>,
    /// The key that opens the file.
    pub(super) returning: Option<Secret>,
    pub(crate) metadata: StoredMetadata,
}

/// A new key, where a method takes some.
pub(crate) fn fresh(source: Option<&KeySource>, providers: &KeyProviders<'_>) -> Result<FreshKey> {
    Ok(match source {
        None => FreshKey::default(),
        Some(KeySource::Literal(pair)) => FreshKey {
            key: Some(pair.encryption_key.clone()),
            returning: pair.decryption_key.clone(),
            metadata: StoredMetadata::new(),
        },
        Some(KeySource::Provider(address)) => {
            let (output, recovery) =
                providers.confirmed(address, |address| providers.generate(address))?;
            let key = output.keys.encryption_key;
            FreshKey {
                returning: match recovery {
                    Recovery::Verified | Recovery::Denied(_) => Some(key.clone()),
                    Recovery::OneWay(_) => None,
                },
                key: Some(key),
                metadata: output.metadata,
            }
        }
    })
}

/// Finds a key provider's key of existing data.
pub(crate) type Find<'a> = &'a dyn Fn(&Address) -> Result<DecryptionKey>;

/// The key of existing data, and what people see it called.
pub(super) fn stored(source: &KeySource, find: Find<'_>) -> Result<(Secret, String)> {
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
