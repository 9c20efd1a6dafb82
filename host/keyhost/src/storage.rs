//! Where credentials are kept.

use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::source::ConfigError;
use keyhost_config::storage::StorageConfig;
use keyhost_storage::{EmbeddedStorage, NowhereStorage, Storage};
#[cfg(feature = "redis")]
use keyhost_storage::{RedisStorage, StorageError};

use crate::defaults;

/// The storage of a configuration, or else `$XDG_DATA_HOME/keyhost/storage.redb` or
/// `~/.local/share/keyhost/storage.redb`. Nothing is opened or connected before it is used.
///
/// # Errors
/// [`ConfigError`] where an address or a file of authorities cannot be used.
pub fn configured(config: &Config) -> Result<Arc<dyn Storage>, ConfigError> {
    Ok(match config.storage() {
        StorageConfig::Default => match defaults::storage() {
            Some(path) => Arc::new(EmbeddedStorage::new(path)),
            None => Arc::new(NowhereStorage),
        },
        StorageConfig::File { path } => Arc::new(EmbeddedStorage::new(path.clone())),
        #[cfg(feature = "redis")]
        StorageConfig::Redis {
            url,
            ca_certificate,
        } => {
            let wrong = |error: StorageError| ConfigError::new(error.to_string());
            let url = String::from_utf8_lossy(url.expose());
            let mut redis = RedisStorage::new(&url).map_err(wrong)?;
            if let Some(client) = config.storage_client_certificate() {
                redis = redis
                    .with_client_certificate(&client.certificate, &client.key)
                    .map_err(wrong)?;
            }
            Arc::new(match ca_certificate {
                Some(path) => redis.with_ca(path).map_err(wrong)?,
                None => redis,
            })
        }
        #[cfg(not(feature = "redis"))]
        StorageConfig::Redis { .. } => {
            let message = "keyhost was built without the `redis` feature";
            return Err(ConfigError::new(message.to_owned()));
        }
    })
}
