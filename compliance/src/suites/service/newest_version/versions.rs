//! Tells which version of the master key a new key comes from. There are two signs:
//!
//! - It is made from the same secrets as the key of a case with `older_version = true`.
//! - Its metadata has a [`Field`] for the version. No name identifies that field, but its behaviour
//!   does.

use serde_json::Value;

use crate::alter::altered;
use crate::case::Declaration;
use crate::context::Context;
use crate::generator::unquoted;
use crate::leak::contains_word;
use crate::mutate::{leaves, with_field};
use crate::recording::{Baseline, Observed, RoundTrip, key_inputs};
use crate::subject::Settings;

/// How many cases of an older version are read for one block.
const MAXIMUM_OLDER: usize = 4;

/// How many more keys must have the same value. A byte of a ciphertext repeats once in 256 times.
const REPEATS: usize = 3;

/// Added to a version, this gives a number that no request has by chance.
const FAR_AHEAD: u64 = 7_777;

/// What is known about the versions of one block's master key.
pub(super) struct Versions<'a> {
    context: &'a Context<'a>,
    round_trip: &'a RoundTrip,
    pub(super) fields: Vec<Field>,
    /// The reads of the block's cases with `older_version`, each with the case's name.
    older_reads: Vec<(&'a str, Baseline)>,
    /// The metadata of further new keys.
    repeated: [Value; REPEATS],
}

/// A field of the metadata that is the same for all new keys, and has another value in some valid
/// case. The service sends or receives it, and reading depends on it.
pub(super) struct Field {
    pub(super) pointer: String,
    /// Its value for a new key.
    pub(super) newest: Value,
    /// Its other values in the block's own cases.
    others: Vec<CaseValue>,
}

struct CaseValue {
    value: Value,
    is_older: bool,
}

/// A valid case with metadata.
struct Stored<'a> {
    name: &'a str,
    settings: Settings,
    metadata: Value,
    known_key: Option<&'a [u8]>,
    is_older: bool,
}

impl<'a> Versions<'a> {
    pub(super) fn new(
        context: &'a Context<'a>,
        round_trip: &'a RoundTrip,
        main: &RoundTrip,
    ) -> Self {
        let block = round_trip.settings();
        let cases = stored_cases(context);
        let mut own: Vec<_> = cases
            .iter()
            .filter(|case| case.settings.attributes == block.attributes)
            .collect();
        // Another block than the main one may pin a version on purpose.
        if !only_selects_another_key(context, block, main.settings()) {
            own.clear();
        }

        let older = own.iter().filter(|case| case.is_older).take(MAXIMUM_OLDER);
        let older_reads = older.filter_map(|case| {
            let read = Baseline::of_metadata(context, &case.settings, &case.metadata.to_string());
            // A read that ignores the stored version gets the newest secret, although the new key is
            // right. `metadata/known-keys` reports that.
            let is_right = |read: &Baseline| {
                case.known_key.is_none() || read.usual.key_bytes().as_deref() == case.known_key
            };
            Some((case.name, read.ok().filter(is_right)?))
        });
        let mut versions = Self {
            context,
            round_trip,
            fields: Vec::new(),
            older_reads: older_reads.collect(),
            repeated: std::array::from_fn(|_| {
                Observed::with_service(context, block, None).document()
            }),
        };

        for (pointer, newest) in leaves(&round_trip.writing.usual.document()) {
            let other_value = |case: &Stored<'_>| {
                let value = case
                    .metadata
                    .pointer(&pointer)
                    .filter(|value| *value != newest)?;
                Some(CaseValue {
                    value: value.clone(),
                    is_older: case.is_older,
                })
            };
            if let Some(other) = cases.iter().find_map(other_value)
                && versions.is_version(&pointer, newest, &other.value)
            {
                versions.fields.push(Field {
                    others: own.iter().copied().filter_map(other_value).collect(),
                    pointer: pointer.clone(),
                    newest: newest.clone(),
                });
            }
        }
        versions
    }

    /// Whether anything tells one version from another.
    pub(super) fn has_sign(&self) -> bool {
        !self.fields.is_empty() || !self.older_reads.is_empty()
    }

    /// Whether a field of the metadata is the same for all new keys.
    pub(super) fn is_stable(&self, pointer: &str) -> bool {
        let usual = self.round_trip.writing.usual.document();
        let mut repeated = self.repeated.iter();
        repeated.all(|other| other.pointer(pointer) == usual.pointer(pointer))
    }

    /// Whether a field with this `text` only repeats an attribute.
    fn is_from_block(&self, pointer: &str, text: &str) -> bool {
        let block = self.round_trip.settings();
        let mut equal = block
            .attributes
            .iter()
            .filter(|(_, value)| unquoted(value) == text);

        // A number such as `api_version` may equal the version by chance.
        equal.any(|(name, value)| {
            let other = match value {
                Value::Number(_) => Value::from(FAR_AHEAD),
                _ if text.parse::<u64>().is_ok() => Value::from(FAR_AHEAD.to_string()),
                _ => return true,
            };
            let mut block = block.clone();
            block.attributes.insert(name.clone(), other.clone());

            let changed = self.round_trip.writing.recording.with_settings(&block);
            let stored = changed.replay(self.context).document();
            stored.pointer(pointer).map(unquoted) == Some(unquoted(&other))
        })
    }

    fn is_version(&self, pointer: &str, newest: &Value, other: &Value) -> bool {
        let Self {
            context,
            round_trip,
            ..
        } = self;
        let RoundTrip {
            writing, reading, ..
        } = round_trip;
        let text = unquoted(newest);

        let is_received = writing.recording.responses.iter().any(|response| {
            let body = String::from_utf8_lossy(response.body());
            contains_word(&format!("{:?} {body}", response.headers()), &text)
        });
        let mut requests = writing.usual.replayed.iter();
        let is_sent = requests.any(|request| request.has_name(&text));
        if !self.is_stable(pointer)
            || !(is_received || is_sent)
            || self.is_from_block(pointer, &text)
        {
            return false;
        }

        let changed = with_field(&reading.metadata(), pointer, other.clone());
        let read = reading.with_metadata(context, &changed);
        read.key.is_err()
            || read.has_other_key(&reading.usual)
            || !reading.has_usual_requests(context, &read)
    }

    /// How the block's cases show that the usual new key is not from the newest version.
    pub(super) fn older_than_cases(&self) -> Option<String> {
        if let Some(actual) = self.has_older_secret(&self.round_trip.writing.usual) {
            return Some(actual);
        }

        // A provider that derives its key itself conceals other bytes for each salt.
        let fetched = |read| {
            Vec::from_iter(
                key_inputs(self.context, read)
                    .into_iter()
                    .map(|input| input.bytes),
            )
        };
        if !self.older_reads.is_empty() {
            let [_, secrets] = self.round_trip.secrets(self.context);
            let own = Vec::from_iter(secrets.key_inputs.iter().map(|input| input.bytes.clone()));
            let mut reads = self.older_reads.iter();
            if let Some((name, _)) = reads.find(|(_, read)| !own.is_empty() && fetched(read) == own)
            {
                return Some(describe_secret(name));
            }
        }

        self.fields.iter().find_map(|field| {
            let newer = field
                .others
                .iter()
                .find(|other| self.is_newer(field, other))?;
            Some(field.describe(&field.newest, &newer.value))
        })
    }

    /// Whether a case has a later version than a new key. One that is no number, such as a UUID, is
    /// later if the new key's is that of an older case.
    fn is_newer(&self, field: &Field, other: &CaseValue) -> bool {
        if let Some((own, other)) = numbers(&field.newest, &other.value) {
            return other > own;
        }

        let is_like_new_key = |(_, read): &(_, Baseline)| {
            let metadata = read.metadata();
            let mut fields = self.fields.iter();
            fields.all(|field| metadata.pointer(&field.pointer) == Some(&field.newest))
        };
        !other.is_older && self.older_reads.iter().any(is_like_new_key)
    }

    /// How the key of a disturbed call shows that it is from an earlier version than usual.
    pub(super) fn older(&self, written: &Observed) -> Option<String> {
        let earlier = self.fields.iter().find_map(|field| {
            let taken = field.other_value_in(written)?;
            let is_later = numbers(&field.newest, &taken).is_some_and(|(own, taken)| taken > own);
            // A field that is the time may have been the same twice, and have moved on since.
            let is_unchanged = || {
                let usual = Observed::with_service(self.context, self.round_trip.settings(), None);
                field.other_value_in(&usual).is_none()
            };
            (!is_later && is_unchanged()).then(|| field.describe(&taken, &field.newest))
        });
        earlier.or_else(|| self.has_older_secret(written))
    }

    fn has_older_secret(&self, written: &Observed) -> Option<String> {
        if written.key.is_err() || written.chosen.is_empty() {
            return None;
        }
        let mut reads = self.older_reads.iter();
        let (name, _) = reads.find(|(_, read)| read.usual.chosen == written.chosen)?;
        Some(describe_secret(name))
    }
}

impl Field {
    /// The value in a call's metadata, unless it is the usual one.
    pub(super) fn other_value_in(&self, written: &Observed) -> Option<Value> {
        let value = written.document().pointer(&self.pointer).cloned();
        value.filter(|value| *value != self.newest)
    }

    pub(super) fn newest_and_older_number(&self) -> Option<(u64, u64)> {
        let others = self.others.iter();
        others
            .filter_map(|other| numbers(&self.newest, &other.value))
            .filter(|(newest, other)| other < newest)
            .max()
    }

    /// A value that the version may have after many rotations.
    pub(super) fn later(&self) -> String {
        let text = unquoted(&self.newest);
        match split_number(&text) {
            Some((prefix, number)) => format!("{prefix}{}", number.saturating_add(FAR_AHEAD)),
            None => String::from_utf8_lossy(&altered(text.as_bytes())).into_owned(),
        }
    }

    fn describe(&self, taken: &Value, newest: &Value) -> String {
        format!(
            "metadata whose `{}` is {taken} instead of {newest}",
            &self.pointer[1..]
        )
    }
}

fn describe_secret(case: &str) -> String {
    format!("a key from the same secret as the case \"{case}\"")
}

fn stored_cases<'a>(context: &Context<'a>) -> Vec<Stored<'a>> {
    let cases = context.cases().into_iter().flat_map(|file| &file.metadata);
    context
        .until_timeout(cases)
        .filter(|case| case.valid)
        .filter_map(|case| {
            Some(Stored {
                name: &case.name,
                metadata: serde_json::from_str(case.metadata.as_deref()?).ok()?,
                settings: context.settings(&case.attributes).ok()?,
                known_key: case.decryption_key.as_deref(),
                is_older: case.older_version,
            })
        })
        .collect()
}

/// Whether a block differs from the `main` one only in attributes of `selects_key`.
fn only_selects_another_key(context: &Context<'_>, block: &Settings, main: &Settings) -> bool {
    let mut names = block.attributes.keys().chain(main.attributes.keys());
    names.all(|name| {
        block.attributes.get(name) == main.attributes.get(name)
            || context.declares(Declaration::SelectsKey, name)
    })
}

/// The numbers of two versions that differ in nothing else, as `keys/a/2` and `keys/a/10` do.
fn numbers(version: &Value, other: &Value) -> Option<(u64, u64)> {
    let version = unquoted(version);
    let other = unquoted(other);
    let (prefix, number) = split_number(&version)?;
    let (other_prefix, other_number) = split_number(&other)?;
    (prefix == other_prefix).then_some((number, other_number))
}

fn split_number(text: &str) -> Option<(&str, u64)> {
    let prefix = text.trim_end_matches(|character: char| character.is_ascii_digit());
    Some((prefix, text[prefix.len()..].parse().ok()?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::numbers;

    #[test]
    fn versions_are_numbers_if_only_their_last_digits_differ() {
        assert_eq!(numbers(&json!(9), &json!("10")), Some((9, 10)));
        assert_eq!(
            numbers(&json!("keys/a/v9"), &json!("keys/a/v10")),
            Some((9, 10))
        );
        assert_eq!(numbers(&json!("keys/a/9"), &json!("keys/b/10")), None);
        assert_eq!(numbers(&json!("latest"), &json!("latest")), None);
    }
}
