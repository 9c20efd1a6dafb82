//! Counts how many bytes of a key the service's secret decides. It must be at least [`SHORTEST_KEY`].
//!
//! A provider can waste a good secret in two ways, so each byte of the secret is changed in a replay
//! of its own, and two things are counted:
//!
//! | Mistake | What is too low |
//! |---|---|
//! | The key comes from the first 8 bytes of the secret | The bytes of the secret that have an effect |
//! | The key is 8 bytes of the secret's hash, padded with zeros | The bytes of the key that ever change |

use std::collections::BTreeSet;

use super::Read;
use crate::alter::{SHORTEST_KEY, changed_at, is_encoded, key_ranges};
use crate::recording::{Observed, Place, Received};

/// How many bytes of one value are changed.
const MAXIMUM_BYTES: usize = 256;

/// How much of a key the service's responses decide.
#[derive(PartialEq, Eq)]
pub(super) enum ServiceShare {
    Enough,
    /// Only this many bytes.
    TooFew(usize),
}

/// Counts over all the `secrets`, because a key may combine several.
pub(super) fn share_of(read: &Read<'_>, secrets: &[Received]) -> ServiceShare {
    let mut effective_bytes = 0;
    let mut reach = Reach::new(&read.usual);

    for secret in secrets {
        let mut uses_all_of_it = true;
        for position in read.context.until_timeout(byte_positions(secret, read)) {
            let changed = read.replay_with(secret, &changed_at(&secret.bytes, position));
            if changed.key.is_ok() && !changed.has_other_key(&read.usual) {
                uses_all_of_it = false;
                continue;
            }

            effective_bytes += 1;
            reach.extend(&changed);
            if effective_bytes.min(reach.bytes()) >= SHORTEST_KEY {
                return ServiceShare::Enough;
            }
        }

        // The mock's secret may be a short passphrase, which is not the provider's fault.
        if uses_all_of_it && reach.bytes() >= SHORTEST_KEY {
            return ServiceShare::Enough;
        }
    }
    ServiceShare::TooFew(effective_bytes.min(reach.bytes()))
}

/// The part of the key that the changes have reached.
enum Reach {
    Whole,
    /// The positions at which the `usual` key has changed so far.
    Positions {
        usual: Vec<u8>,
        changed: BTreeSet<usize>,
    },
}

impl Reach {
    /// The host's derivations spread their input over the whole key. Only a key whose bytes the
    /// component chooses can have padding.
    fn new(usual: &Observed) -> Self {
        if usual.is_derived() {
            return Self::Whole;
        }
        Self::Positions {
            usual: usual.key_bytes().unwrap_or_default(),
            changed: BTreeSet::new(),
        }
    }

    fn extend(&mut self, replay: &Observed) {
        let Self::Positions { usual, changed } = self else {
            return;
        };

        match replay.key_bytes() {
            Some(key) => {
                changed.extend((0..usual.len()).filter(|at| key.get(*at) != usual.get(*at)))
            }
            // A provider that verifies a checksum rejects the change, which hides its effect.
            None => *self = Self::Whole,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Whole => usize::MAX,
            Self::Positions { changed, .. } => changed.len(),
        }
    }
}

/// One position in the value for each byte that it encodes. That is every second one in hexadecimal.
fn byte_positions(value: &Received, read: &Read<'_>) -> Vec<usize> {
    let mut positions = Vec::new();
    for range in key_ranges(&value.bytes) {
        let bits = match value.place {
            Place::List => 8,
            _ => bits_per_character(&value.bytes[range.clone()], &read.usual),
        };
        let bytes = range.len() * bits / 8;
        positions.extend((0..bytes).map(|byte| range.start + byte * 8 / bits));
    }

    positions.truncate(MAXIMUM_BYTES);
    positions
}

fn bits_per_character(text: &[u8], usual: &Observed) -> usize {
    // A passphrase may look like base64. The provider then conceals it without decoding it.
    let has_text = |concealed: &Vec<u8>| concealed.windows(text.len()).any(|part| part == text);
    if usual.chosen.iter().any(has_text) {
        8
    } else if text.iter().all(u8::is_ascii_hexdigit) {
        4
    } else if text.iter().copied().all(is_encoded) {
        6
    } else {
        8
    }
}
