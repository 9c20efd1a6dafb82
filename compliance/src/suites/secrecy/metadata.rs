//! Finds a secret in a key provider's metadata, which is stored unencrypted.
//!
//! A search finds the common encodings. Any other shows in a replay, because **a part of the metadata
//! leaks if it follows a secret piece by piece, and no hidden input changes it**:
//!
//! | Metadata | Changing one byte of the secret | Verdict |
//! |---|---|---|
//! | `{"0":85,"1":101,…}` | Changes one number | A leak |
//! | A hash or check value | Changes all of it | No leak |
//! | A data key XOR a fetched secret | Changes one byte, but so does the other secret | No leak |
//! | A secret XOR the stored salt | Changes one byte. So does the salt, but it is not hidden | A leak |

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use keyhost_secrets::secret::Secret;
use serde_json::{Map, Value};

use super::EXPECTED;
use crate::alter::{changed_at, key_ranges};
use crate::check::Finding;
use crate::context::Context;
use crate::leak::{MINIMUM_LENGTH, Public, differing_spans};
use crate::recording::{Baseline, Input, Observed, Received, Recording, RoundTrip};

const VERBATIM: &str = "a secret in the metadata, which is stored unencrypted";

/// How many bytes at the start of a secret are changed, one at a time. Every second one is left out,
/// because neighbours may share a character of an encoding.
const LEADING_PROBES: usize = 32;

/// The same for its end, which a provider may store as a hint.
const TRAILING_PROBES: usize = 4;

/// How many of them must each change their own piece of the metadata. That finds four characters.
const MINIMUM_PIECES: usize = 2;

pub(super) fn leaks(context: &Context<'_>) -> Vec<Finding> {
    let Ok(main) = RoundTrip::of_main_block(context) else {
        return Vec::from_iter(leak_without_replay(context));
    };
    let writing = &main.writing;
    let [written, _] = main.secrets(context);

    let (check_values, derived_secrets): (Vec<_>, Vec<_>) = Input::derived_keys(writing)
        .into_iter()
        .partition(|derived| is_check_value(context, writing, derived));
    let allowed = Vec::from_iter(check_values.into_iter().map(|value| value.bytes));

    let mut findings = Vec::new();
    for (call, secrets) in main.calls().into_iter().zip(main.secrets(context)) {
        if secrets.occur_besides(&allowed, call.usual.metadata().unwrap_or_default()) {
            findings.push(Finding::new(&call.name, EXPECTED, VERBATIM));
        }
    }
    if !findings.is_empty() {
        return findings;
    }

    let secrets = written.inputs.iter().chain(&derived_secrets);
    let field = context
        .until_timeout(secrets)
        .find_map(|secret| leaking_field(context, writing, secret));
    Vec::from_iter(field.map(|field| {
        Finding::new(
            &writing.name,
            "metadata without a secret in any encoding; store only what is needed to fetch or unwrap it again",
            format!("a secret in `{field}`, which is stored unencrypted"),
        )
    }))
}

/// For a provider that rejects every replay, as when its service signs the time of a request.
fn leak_without_replay(context: &Context<'_>) -> Option<Finding> {
    let settings = context.main_block().ok()?;
    let written = Observed::with_service(context, &settings, None);
    let metadata = written.metadata()?;

    let public = Public::new(&settings, context.examples, &Map::new());
    let mut secrets = written.secrets.iter().chain(&written.credentials);
    secrets
        .any(|secret| public.is_leak(metadata, secret))
        .then(|| Finding::new("a new key", EXPECTED, VERBATIM))
}

/// Whether the provider only stores a key that the host has derived for it. Any other use, such as
/// to mask a data key, changes a request, the key or a second value of the metadata.
fn is_check_value(context: &Context<'_>, call: &Baseline, derived: &Input) -> bool {
    let usual = &call.usual;
    // HKDF gives the start of the key itself if the label is the same.
    let key = usual.key_bytes().unwrap_or_default();
    let start = &key[..key.len().min(MINIMUM_LENGTH)];
    if derived.bytes.is_empty() || derived.bytes.starts_with(start) || leads_to_key(usual, derived)
    {
        return false;
    }

    let changed = derived.replace(&call.recording, &changed_at(&derived.bytes, 0));
    let changed = changed.replay(context);
    changed.key.is_ok()
        && !changed.has_other_key(usual)
        && call.has_usual_requests(context, &changed)
        && changed_parts(&values(usual), &changed).len() <= 1
}

/// Whether the host's last derivations, whose parameters are public, turn a value into the key.
fn leads_to_key(call: &Observed, derived: &Input) -> bool {
    let Ok(key) = &call.key else {
        return false;
    };

    // The last derivation comes first.
    let derivations = &key.outline().derivations;
    (1..=derivations.len()).any(|count| {
        let mut steps = derivations[..count].iter().rev();
        steps
            .try_fold(Secret::from(&derived.bytes[..]), |input, kdf| {
                kdf.derive(&input)
            })
            .is_ok_and(|result| Some(result.expose()) == call.key_bytes().as_deref())
    })
}

/// The field of the metadata that shows a secret.
fn leaking_field(context: &Context<'_>, call: &Baseline, secret: &Input) -> Option<String> {
    let mut inputs = Input::of_block(call);
    inputs.extend(Received::all(&call.recording).into_iter().map(Input::from));
    inputs.extend(Input::draws(call));

    let probe = Probe {
        context,
        // A derived secret must not follow the inputs that it comes from.
        recording: secret.replace(&call.recording, &secret.bytes),
        usual: values(&call.usual),
        inputs,
    };
    let is_hidden = |input: &Input| probe.shown_at(input, |_| true).is_none();
    let pointer = probe.shown_at(secret, is_hidden)?;
    Some(pointer.split('/').nth(1)?.to_owned())
}

/// Each string, number and flag in some metadata, by its JSON pointer.
type Values = BTreeMap<String, Value>;

/// The bytes that have changed in each of the [`Values`].
type Parts = BTreeMap<String, Range<usize>>;

/// Repeats the call for a new key with other inputs, and sees which parts of its metadata follow.
struct Probe<'a> {
    context: &'a Context<'a>,
    recording: Recording,
    usual: Values,
    /// Everything that could mask a secret.
    inputs: Vec<Input>,
}

impl Probe<'_> {
    /// A value that follows `input` piece by piece. One that another input changes too is left out,
    /// if that input `is_hidden`.
    fn shown_at(&self, input: &Input, is_hidden: impl Fn(&Input) -> bool) -> Option<String> {
        let mut parts = self.parts_after(input, &input.other());
        for mask in self
            .inputs
            .iter()
            .filter(|other| other.bytes != input.bytes)
        {
            if parts.is_empty() {
                return None;
            }

            let masked = self.parts_after(mask, &mask.other());
            let is_masked = |pointer: &String, part: &Range<usize>| {
                masked
                    .get(pointer)
                    .is_some_and(|other| overlap(part, other))
            };
            if parts.iter().any(|(pointer, part)| is_masked(pointer, part)) && is_hidden(mask) {
                parts.retain(|pointer, part| !is_masked(pointer, part));
            }
        }
        self.follows_pieces(input, parts.into_keys().collect())
    }

    /// One of the `candidates`, if enough bytes of `input` each change a piece of them that no other
    /// byte changes.
    fn follows_pieces(&self, input: &Input, mut candidates: BTreeSet<String>) -> Option<String> {
        let mut probes: Vec<Parts> = Vec::new();
        for position in self.context.until_timeout(probed_positions(&input.bytes)) {
            if candidates.is_empty() {
                return None;
            }

            let parts = self.parts_after(input, &changed_at(&input.bytes, position));
            for (pointer, part) in &parts {
                let mut earlier = probes.iter().filter_map(|probe| probe.get(pointer));
                if earlier.any(|earlier| overlap(earlier, part)) {
                    candidates.remove(pointer);
                }
            }
            probes.push(parts);
        }

        let mut pieces = probes
            .iter()
            .filter_map(|parts| parts.keys().find(|pointer| candidates.contains(*pointer)));
        pieces.nth(MINIMUM_PIECES - 1).cloned()
    }

    fn parts_after(&self, input: &Input, other: &[u8]) -> Parts {
        let changed = input.replace(&self.recording, other).replay(self.context);
        changed_parts(&self.usual, &changed)
    }
}

fn probed_positions(secret: &[u8]) -> Vec<usize> {
    let all = key_ranges(secret).into_iter().flatten();
    let mut positions: Vec<_> = all.step_by(2).collect();
    if positions.len() > LEADING_PROBES + TRAILING_PROBES {
        positions.drain(LEADING_PROBES..positions.len() - TRAILING_PROBES);
    }
    positions
}

/// Empty if the `changed` call gave no metadata.
fn changed_parts(usual: &Values, changed: &Observed) -> Parts {
    let mut parts = Parts::new();
    for (pointer, value) in values(changed) {
        let part = match (usual.get(&pointer), &value) {
            (Some(Value::String(usual)), Value::String(text)) if usual != text => {
                let (part, _) = differing_spans(usual.as_bytes(), text.as_bytes());
                // An insertion changes none of the usual bytes.
                part.start..part.end.max(part.start + 1)
            }
            (Some(usual), _) if *usual != value => 0..1,
            _ => continue,
        };
        parts.insert(pointer, part);
    }
    parts
}

fn overlap(part: &Range<usize>, other: &Range<usize>) -> bool {
    part.start < other.end && other.start < part.end
}

fn values(call: &Observed) -> Values {
    let mut values = Values::new();
    let mut pending = vec![(String::new(), call.document())];
    while let Some((pointer, value)) = pending.pop() {
        match value {
            Value::Object(fields) => {
                pending.extend(
                    fields
                        .into_iter()
                        .map(|(name, field)| (format!("{pointer}/{name}"), field)),
                );
            }
            Value::Array(items) => {
                let items = items.into_iter().enumerate();
                pending.extend(items.map(|(index, item)| (format!("{pointer}/{index}"), item)));
            }
            Value::Null => {}
            value => {
                values.insert(pointer, value);
            }
        }
    }
    values
}
