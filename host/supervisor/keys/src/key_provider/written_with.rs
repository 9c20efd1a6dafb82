//! Tells from a state's metadata whether it was written with the key that would encrypt it now.
//!
//! This needs no secret and sends no request, so it cannot see a passphrase or the key of a service. It
//! need not: if the metadata is that of the encrypting provider alone, no fallback can decrypt the state.
//! `tofu` then either decrypts it with that provider, or fails before it writes. Rule 2 compares the
//! recipients and the encryption context at the same moment.

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_providers::{StoredMetadata, block_digest};
use keyhost_team::readers::Readers;

use super::KeyProviders;

#[doc(hidden)]
impl KeyProviders<'_> {
    /// Whether a write that builds on a state with the `stored` metadata keeps that state's key.
    pub fn keeps_key_of(&self, stored: &StoredMetadata) -> bool {
        let Some(writer) = self.writer_of(&TargetName::State) else {
            return false;
        };

        // A recovery identity decrypts a state of any key.
        !self.has_recovery_identity()
            && self.has_entries_of_only(&writer, stored)
            && self.has_current_generation(&writer, stored)
            && self.has_same_opaque_blocks(&writer, stored)
    }

    fn has_entries_of_only(&self, writer: &Address, stored: &StoredMetadata) -> bool {
        let config = self.config();
        let Ok(decision) = self.usual_decision(&TargetName::State) else {
            return false;
        };
        let has_entry = |block: &Address| {
            let name = config.metadata_key(block);
            name.is_ok_and(|name| stored.contains_key(name))
        };

        let own = config.providers_behind(writer);
        let mut of_fallbacks = decision
            .own_providers()
            .flat_map(|reader| config.providers_behind(reader))
            .filter(|block| !own.contains(block));

        // `xor` stores no metadata.
        let is_complete = own
            .iter()
            .all(|block| block.kind() == "xor" || has_entry(block));
        is_complete && !of_fallbacks.any(|block| has_entry(&block))
    }

    /// A team key also decrypts the states of its earlier generations.
    fn has_current_generation(&self, writer: &Address, stored: &StoredMetadata) -> bool {
        let Some(address) = self.teams().team_behind(writer) else {
            return true;
        };
        self.teams().load(&address).is_ok_and(|team| {
            Readers::of(stored).generation() == Some(team.file.contents.current().reference)
        })
    }

    /// An opaque block may decrypt a state whichever master key it names, so its text is compared.
    fn has_same_opaque_blocks(&self, writer: &Address, stored: &StoredMetadata) -> bool {
        let blocks = self.config().providers_behind(writer);
        blocks
            .iter()
            .all(|block| matches!(block_digest::has_changed(self, block, stored), Ok(false)))
    }
}
