//! Requests keys from the agent, a separate process that holds the secrets.

use keyhost_config::reference::Address;
use keyhost_secrets::message::Message;

use super::metadata::StoredMetadata;
use super::output::{DecryptionKey, Output};
use crate::error::Result;

/// The agent as a source of keys. A result of `Ok(None)` means that this process has to handle the
/// request itself.
pub(crate) trait RemoteKeys: Send + Sync {
    fn is_available(&self) -> bool;

    fn new_key(&self, address: &Address) -> Result<Option<Output>>;

    fn stored_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<Option<DecryptionKey>>;

    fn skipped_recipients(&self, address: &Address) -> Result<Option<Vec<String>>>;

    fn odd_passphrase(&self, address: &Address) -> Result<Option<Option<Message>>>;

    /// Like `stored_key`, but fails unless the key is strong enough to protect new data too.
    fn lasting_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<Option<DecryptionKey>>;
}
