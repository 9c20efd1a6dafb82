//! Decides which process runs the key providers.
//!
//! Under `keyhost exec`, the *agent* holds the secrets, and its descendants may not have them. So
//! whatever needs a secret goes through a [`Supplier`]. The agent may have stopped, or decline a
//! request, and this process then answers that request itself.

use keyhost_config::reference::Address;
use keyhost_providers::{DecryptionKey, GeneratedKey, LastingKey, SharedKey, StoredMetadata};
use keyhost_secrets::message::Message;

use super::{KeyProviders, odd_passphrase};
use crate::agent::Client;
use crate::error::Result;

/// The process that has a configuration's secrets, and runs its providers.
pub(crate) trait Supplier {
    /// Whether that is the agent, which then makes every check that needs those secrets.
    fn is_agent(&self) -> bool;

    /// Generates a key.
    fn new_key(&self, address: &Address) -> Result<GeneratedKey>;

    /// The key of existing data, for use in this process.
    fn decryption_key(&self, address: &Address, stored: &StoredMetadata) -> Result<DecryptionKey>;

    /// The key of existing data, for another program.
    fn shared_decryption_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<SharedKey>;

    /// The key of existing data that will also protect new data.
    fn lasting_key(&self, address: &Address, stored: &StoredMetadata) -> Result<LastingKey>;

    /// Why some configured recipients of a chain get no copy of new keys.
    fn skipped_recipients(&self, address: &Address) -> Result<Vec<String>>;

    /// Describes the first [odd passphrase](super::odd_passphrase) in a chain.
    fn odd_passphrase(&self, address: &Address) -> Result<Option<Message>>;
}

pub(super) struct ThisProcess<'a>(pub(super) &'a KeyProviders<'a>);

impl Supplier for ThisProcess<'_> {
    fn is_agent(&self) -> bool {
        false
    }

    fn new_key(&self, address: &Address) -> Result<GeneratedKey> {
        Ok(self.0.host.new_key(address)?)
    }

    fn decryption_key(&self, address: &Address, stored: &StoredMetadata) -> Result<DecryptionKey> {
        Ok(self.0.host.decryption_key(address, stored)?)
    }

    fn shared_decryption_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<SharedKey> {
        Ok(self.0.host.shared_decryption_key(address, stored)?)
    }

    fn lasting_key(&self, address: &Address, stored: &StoredMetadata) -> Result<LastingKey> {
        Ok(self.0.host.lasting_key(address, stored)?)
    }

    fn skipped_recipients(&self, address: &Address) -> Result<Vec<String>> {
        Ok(self.0.host.skipped_recipients(address)?)
    }

    fn odd_passphrase(&self, address: &Address) -> Result<Option<Message>> {
        odd_passphrase::find(self.0, address)
    }
}

pub(super) struct AgentFirst<'a> {
    pub(super) agent: &'a Client,
    pub(super) local: ThisProcess<'a>,
}

impl Supplier for AgentFirst<'_> {
    fn is_agent(&self) -> bool {
        self.agent.is_available()
    }

    fn new_key(&self, address: &Address) -> Result<GeneratedKey> {
        let answer = self.agent.new_key(address)?;
        answer.map_or_else(|| self.local.new_key(address), Ok)
    }

    fn decryption_key(&self, address: &Address, stored: &StoredMetadata) -> Result<DecryptionKey> {
        // To the agent, this process is another program.
        let answer = self
            .agent
            .shared_decryption_key(address, stored)?
            .map(Into::into);
        answer.map_or_else(|| self.local.decryption_key(address, stored), Ok)
    }

    fn shared_decryption_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<SharedKey> {
        let answer = self.agent.shared_decryption_key(address, stored)?;
        answer.map_or_else(|| self.local.shared_decryption_key(address, stored), Ok)
    }

    fn lasting_key(&self, address: &Address, stored: &StoredMetadata) -> Result<LastingKey> {
        let answer = self.agent.lasting_key(address, stored)?;
        answer.map_or_else(|| self.local.lasting_key(address, stored), Ok)
    }

    fn skipped_recipients(&self, address: &Address) -> Result<Vec<String>> {
        let answer = self.agent.skipped_recipients(address)?;
        answer.map_or_else(|| self.local.skipped_recipients(address), Ok)
    }

    fn odd_passphrase(&self, address: &Address) -> Result<Option<Message>> {
        let answer = self.agent.odd_passphrase(address)?;
        answer.map_or_else(|| self.local.odd_passphrase(address), Ok)
    }
}
