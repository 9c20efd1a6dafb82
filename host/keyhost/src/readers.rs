//! Who can decrypt a state, according to its metadata.
//!
//! Metadata is unauthenticated. Use this module for reports, never to choose recipients.

pub use keyhost_native::Recipient;
use serde::Serialize;

use crate::key_provider::metadata::StoredMetadata;

/// The metadata key under which the data key is wrapped to the recovery recipients.
pub const RECOVERY_KEY: &str = "keyhost.recovery";

/// Bounds the work and output that untrusted metadata can cause.
const MAXIMUM_ENTRIES: usize = 16;

/// The age recipients of one data key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Readers {
    /// The recipients of `age` key providers.
    pub recipients: Vec<Recipient>,
    /// The recipients of the `recovery` block.
    pub recovery: Vec<Recipient>,
}

impl Readers {
    /// Collects the recipients from unwrapped metadata.
    pub fn of(metadata: &StoredMetadata) -> Self {
        let mut readers = Self::default();
        let entries = metadata
            .iter()
            .filter_map(|(key, text)| Some((key, recipients(text)?)));
        for (key, found) in entries.take(MAXIMUM_ENTRIES) {
            match key.as_str() {
                RECOVERY_KEY => readers.recovery.extend(found),
                _ => readers.recipients.extend(found),
            }
        }
        readers
    }

    /// Those who are not known to be among `other`.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        let subtract = |left: &[Recipient], right: &[Recipient]| {
            let is_missing = |one: &&Recipient| !right.iter().any(|other| one.has_same_key(other));
            left.iter().filter(is_missing).cloned().collect()
        };
        Self {
            recipients: subtract(&self.recipients, &other.recipients),
            recovery: subtract(&self.recovery, &other.recovery),
        }
    }

    /// Describes each reader, such as `recipient bob (ssh-ed25519 SHA256:…)`.
    pub fn labels(&self) -> Vec<String> {
        let recipients = self.recipients.iter().map(|one| format!("recipient {one}"));
        let recovery = self
            .recovery
            .iter()
            .map(|one| format!("recovery key {one}"));
        recipients.chain(recovery).collect()
    }

    /// One line for each reader that `new` adds or removes.
    pub fn changes(&self, new: &Self) -> Vec<String> {
        let added = new
            .without(self)
            .labels()
            .into_iter()
            .map(|label| format!("added {label}"));
        let removed = self
            .without(new)
            .labels()
            .into_iter()
            .map(|label| format!("removed {label}"));
        added.chain(removed).collect()
    }
}

/// The recipients of one metadata entry, if it is a key wrapped with age.
#[cfg(feature = "age")]
pub fn recipients(entry: &str) -> Option<Vec<Recipient>> {
    if entry.len() > crate::key_provider::metadata::MAXIMUM_NATIVE_SIZE {
        return None;
    }
    Some(
        keyhost_native::age::WrappedKey::parse(entry)
            .ok()?
            .recipients(),
    )
}

/// The recipients of one metadata entry; always `None` without the `age` feature.
#[cfg(not(feature = "age"))]
pub fn recipients(_entry: &str) -> Option<Vec<Recipient>> {
    None
}
