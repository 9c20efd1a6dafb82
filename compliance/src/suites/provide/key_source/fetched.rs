//! Finds the values of a service's responses that a stored key is made from.
//!
//! Each value that an attacker cannot know is replaced in a replay, and the result shows its [`Use`].
//! In `{"id":"…","value":"…"}`, both values may change the key, if the provider labels its key with the
//! ID. But a long ID must not make up for a short secret, so only the values with the surest use count.

use super::Read;
use crate::alter::SHORTEST_KEY;
use crate::leak::contains_whole;
use crate::recording::{Observed, Place, Received};

/// How a provider uses a value, from the weakest sign of a secret to the surest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Use {
    /// It is the salt or label of the host's derivation.
    Label,
    /// The provider rejects another value, as it does if the secret has a checksum.
    Verified,
    /// It decides the bytes that the provider passes to `conceal-key`.
    Concealed,
}

/// The values that are most likely the secret behind the key.
pub(super) fn secrets(read: &Read<'_>) -> Vec<Received> {
    let uses: Vec<_> = replaced_values(read)
        .filter_map(|(value, changed)| Some((Use::of(&value, &read.usual, &changed)?, value)))
        .collect();

    let surest = uses.iter().map(|(usage, _)| *usage).max();
    uses.into_iter()
        .filter(|(usage, _)| Some(*usage) == surest)
        .map(|(_, value)| value)
        .collect()
}

/// Whether the key depends on the responses at all.
pub(super) fn any_changes_key(read: &Read<'_>) -> bool {
    replaced_values(read).any(|(_, changed)| changed.has_other_key(&read.usual))
}

/// Each value that an attacker cannot know, with the replay in which it is replaced.
fn replaced_values(read: &Read<'_>) -> impl Iterator<Item = (Received, Observed)> {
    // A response may repeat the stored ciphertext. A login's token is in a later request.
    let metadata = read.recording.metadata.as_deref().unwrap_or_default();
    let known = read.usual.requests.concat() + metadata;
    let mut values = Received::all(&read.recording);
    values.retain(|value| !contains_whole(&known, &value.bytes));

    read.context.until_timeout(values).map(|value| {
        let changed = read.replay_with(&value, &value.other());
        (value, changed)
    })
}

impl Use {
    /// `changed` is the replay with another value. `None` if the value is no part of the key.
    fn of(value: &Received, usual: &Observed, changed: &Observed) -> Option<Self> {
        if changed.key.is_err() {
            // A provider may also verify a status or a name, which are short, or the `date` header.
            let may_be_secret = value.bytes.len() >= SHORTEST_KEY && value.place != Place::Header;
            return may_be_secret.then_some(Self::Verified);
        }
        if !changed.has_other_key(usual) {
            return None;
        }

        if changed.chosen == usual.chosen {
            Some(Self::Label)
        } else {
            Some(Self::Concealed)
        }
    }
}
