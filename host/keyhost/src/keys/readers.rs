//! Determines from a state's metadata who can decrypt it.
//!
//! Metadata is unauthenticated. Use this module for reports, never to choose recipients.

pub use keyhost_native::Recipient;
use serde::Serialize;

use crate::keys::envelope::Envelope;
use crate::keys::external_key_provider::metadata::unwrap;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::team::metadata::GenerationRef;

/// The name of the metadata entry that holds the data key, encrypted to the recovery recipients.
pub const RECOVERY_KEY: &str = "keyhost.recovery";

/// The maximum number of metadata entries whose recipients are collected. This bounds the work and
/// output that untrusted metadata can cause.
const MAXIMUM_ENTRIES: usize = 16;
/// The maximum total size of an envelope's metadata, in bytes. Larger metadata is not parsed, so no
/// readers are reported for it.
const MAXIMUM_SIZE: usize = 4 << 20;

/// The age recipients of one data key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Readers {
    /// The recipients of `age` key providers, or the age and SSH members of a team key.
    pub recipients: Vec<Recipient>,
    /// The recipients of the `recovery` block, or the recovery keys of a team key.
    pub recovery: Vec<Recipient>,
    /// The generation of a team key. The team's key file determines who else can read the data.
    #[serde(skip)]
    pub(crate) generation: Option<GenerationRef>,
}

impl Readers {
    /// Collects the recipients from metadata whose `external_data` wrappers have been removed.
    pub fn of(metadata: &StoredMetadata) -> Self {
        let mut readers = Self {
            generation: GenerationRef::of(metadata),
            ..Self::default()
        };
        let entries = metadata
            .iter()
            .filter_map(|(key, text)| Some((key, parse(text)?)));
        for (key, (mut found, members)) in entries.take(MAXIMUM_ENTRIES) {
            if key == RECOVERY_KEY {
                readers.recovery = found.split_off(members.min(found.len()));
            }
            readers.recipients.extend(found);
        }
        readers
    }

    /// Collects the recipients from an encrypted file.
    pub fn of_envelope(envelope: &Envelope) -> Self {
        if envelope.metadata.values().map(String::len).sum::<usize>() > MAXIMUM_SIZE {
            return Self::default();
        }
        Self::of(&unwrap(envelope.metadata.clone()).0)
    }

    /// The readers that are not known to be in `other`.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        let subtract = |left: &[Recipient], right: &[Recipient]| {
            let is_missing = |one: &&Recipient| !right.iter().any(|other| one.has_same_key(other));
            left.iter().filter(is_missing).cloned().collect()
        };
        Self {
            recipients: subtract(&self.recipients, &other.recipients),
            recovery: subtract(&self.recovery, &other.recovery),
            generation: None,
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

    /// Whether `new` is known to have different readers. Older metadata records only how many age
    /// keys it has, so those are compared by count. If both sides have a team key, the readers
    /// differ only if the generations do.
    pub fn differs_from(&self, new: &Self) -> bool {
        if let (Some(old), Some(new)) = (self.generation, new.generation) {
            return old != new;
        }
        let (removed, added) = (self.without(new), new.without(self));
        let may_be_same = removed.recipients.len() == added.recipients.len()
            && removed
                .recipients
                .iter()
                .all(|one| one.fingerprint.is_none())
            && added
                .recipients
                .iter()
                .all(|one| !one.key.starts_with("ssh-"));
        !(may_be_same && removed.recovery.is_empty() && added.recovery.is_empty())
    }

    /// One line for each reader that `new` adds or removes.
    pub fn changes(&self, new: &Self) -> Vec<String> {
        if !self.differs_from(new) {
            return Vec::new();
        }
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

/// The recipients of one metadata entry, if it is a key wrapped with age. Always `None` without the
/// `age` feature.
#[deprecated(note = "use `Readers::of`")]
pub fn recipients(entry: &str) -> Option<Vec<Recipient>> {
    recipients_of(entry)
}

pub(crate) fn recipients_of(entry: &str) -> Option<Vec<Recipient>> {
    parse(entry).map(|(recipients, _)| recipients)
}

/// Returns the recipients of a key wrapped with age, and how many at the start of that list are
/// members of a team key.
#[cfg(feature = "age")]
fn parse(entry: &str) -> Option<(Vec<Recipient>, usize)> {
    crate::keys::recovery::check_size(entry).ok()?;
    let key = keyhost_native::age::WrappedKey::parse(entry).ok()?;
    Some((key.recipients(), key.members()))
}

#[cfg(not(feature = "age"))]
fn parse(_entry: &str) -> Option<(Vec<Recipient>, usize)> {
    None
}
