//! What OpenTofu stores for a provider of the type `external`:
//! `{"external_data":…}`, with what the program said.

use std::collections::{BTreeMap, BTreeSet};

use keyhost_secrets::sha256::Digest;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::names::{COMMON_KEY, is_method_key};
use crate::key_provider::metadata::StoredMetadata;

/// The version of [`ExternalData`].
pub(super) const FORMAT_VERSION: u64 = 1;

/// How much of what keyhost said is looked into, in bytes, and in how many entries. Small
/// parts take many times their text.
const MOST_WRAPPED: (usize, usize) = (1 << 20, 100);

/// What keyhost says. Each provider's metadata is a text, so that it survives the
/// way through OpenTofu's own representation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ExternalData {
    pub(super) format_version: u64,
    pub(super) metadata: BTreeMap<String, String>,
}

/// What OpenTofu stores of it.
pub(super) fn wrapped(metadata: &StoredMetadata) -> Value {
    json!({ "external_data": { "format_version": FORMAT_VERSION, "metadata": metadata } })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored<T> {
    external_data: T,
}

/// How a file holds the metadata of programs, so that what is written in its place
/// opens for the same clients.
#[derive(Debug, Default)]
pub struct Wrapping {
    /// Where keyhost's own stands, and the keys in each.
    keyhost: Vec<(String, BTreeSet<String>)>,
    /// Where that of other programs stands.
    others: BTreeSet<String>,
    /// Where that of OpenTofu's own providers stands.
    unwrapped: BTreeSet<String>,
    /// Whether a provider's metadata stands there in more than one version: what opens for one
    /// client does not for another.
    pub(crate) is_altered: bool,
}

/// Finds each provider's own metadata in what OpenTofu stored.
pub fn unwrap(stored: StoredMetadata) -> (StoredMetadata, Wrapping) {
    let mut wrapping = Wrapping::default();
    let mut metadata = StoredMetadata::new();
    let mut inner = StoredMetadata::new();
    let (mut room, most) = MOST_WRAPPED;
    let mut counted = BTreeSet::new();
    for (key, text) in stored {
        let Ok(Stored { external_data }) = serde_json::from_str::<Stored<&RawValue>>(&text) else {
            wrapping.unwrapped.insert(key.clone());
            metadata.insert(key, text);
            continue;
        };
        // Identical copies count once.
        let digest = Digest::of(external_data.get().as_bytes());
        let length = if counted.contains(&digest) {
            0
        } else {
            external_data.get().len()
        };
        let data = (length <= room && wrapping.keyhost.len() < most)
            .then(|| serde_json::from_str::<ExternalData>(external_data.get()).ok());
        match data.flatten() {
            Some(data) if data.format_version == FORMAT_VERSION => {
                room -= length;
                counted.insert(digest);
                let keys = data.metadata.keys().cloned().collect();
                wrapping.keyhost.push((key, keys));
                for (key, text) in data.metadata {
                    wrapping.is_altered |= inner.get(&key).is_some_and(|other| *other != text);
                    inner.insert(key, text);
                }
            }
            _ => {
                wrapping.others.insert(key.clone());
                metadata.insert(key, external_data.get().to_owned());
            }
        }
    }
    if wrapping.keyhost.len() == most {
        // Nobody needs so many: what is written in its place has none of them.
        wrapping = Wrapping {
            is_altered: true,
            ..Wrapping::default()
        };
    }
    for (key, text) in inner {
        wrapping.is_altered |= metadata.get(&key).is_some_and(|open| *open != text);
        metadata.entry(key).or_insert(text);
    }
    (metadata, wrapping)
}

impl Wrapping {
    /// Restores the entries of `external` providers whose program is keyhost itself, which
    /// [`unwrap`] has taken apart.
    pub(crate) fn restore(&self, metadata: &mut StoredMetadata, external: &[String]) {
        for (name, keys) in self
            .keyhost
            .iter()
            .filter(|(name, _)| external.contains(name))
        {
            let inner = metadata.iter().filter(|(key, _)| keys.contains(*key));
            let inner = inner
                .map(|(key, text)| (key.clone(), text.clone()))
                .collect();
            let data = wrapped(&inner)["external_data"].to_string();
            metadata.entry(name.clone()).or_insert(data);
        }
    }

    /// Makes [`Wrapping::wrap`] store the entries of `external` providers as OpenTofu does.
    pub(crate) fn with_external(mut self, external: Vec<String>) -> Self {
        self.keyhost.retain(|(name, _)| !external.contains(name));
        self.others.extend(external);
        self
    }

    /// Whether a run finds a provider's metadata, too, where keyhost put it for all clients.
    pub(crate) fn is_whole(&self, run: &str, provider: &str) -> bool {
        let is_open = self.unwrapped.contains(provider);
        if let Some((_, keys)) = self.keyhost.iter().find(|(key, _)| key == run) {
            return keys.contains(provider) || !is_open;
        }
        // After a rename, the agent finds the metadata only if it is under the common name too.
        let has_copy = self
            .keyhost
            .iter()
            .any(|(key, keys)| key == COMMON_KEY && !keys.is_empty());
        let was_renamed = !has_copy && self.keyhost.iter().any(|(key, _)| is_method_key(key));
        let is_replaced = self.others.contains(run) || self.unwrapped.contains(run);
        !(was_renamed || is_open && is_replaced)
    }

    /// Stores new metadata for every client: as it is for OpenTofu's own providers, and wrapped
    /// under `run` and under each name that held keyhost's metadata before.
    pub(crate) fn wrap(&self, mut metadata: StoredMetadata, run: Option<String>) -> StoredMetadata {
        let copy = wrapped(&metadata).to_string();
        for (_, text) in metadata
            .iter_mut()
            .filter(|(key, _)| self.others.contains(*key))
        {
            *text = format!("{{\"external_data\":{text}}}");
        }
        let names = self.keyhost.iter().map(|(key, _)| key.clone()).chain(run);
        metadata.extend(names.map(|name| (name, copy.clone())));
        metadata
    }
}

#[cfg(test)]
mod tests {
    use super::{StoredMetadata, Wrapping, unwrap};

    fn metadata<const N: usize>(entries: [(&str, &str); N]) -> StoredMetadata {
        let entries = entries.map(|(key, text)| (key.to_owned(), text.to_owned()));
        entries.into()
    }

    #[test]
    fn each_form_is_found_and_kept() {
        let own = r#"{"external_data":{"format_version":1,"metadata":{"a":"{\"salt\":1}"}}}"#;
        let other = r#"{"external_data":{"format_version":1,"metadata":{"b":"{\"salt\":2}"}}}"#;
        let empty = r#"{"external_data":{"format_version":1,"metadata":{}}}"#;
        let stored = metadata([
            ("d", empty),
            ("e", own),
            ("h", other),
            ("f", r#"{"external_data":{"n":1}}"#),
            ("g", r#"{"magic":"Hello world!"}"#),
        ]);
        let (found, wrapping) = unwrap(stored.clone());
        let expected = metadata([
            ("a", r#"{"salt":1}"#),
            ("b", r#"{"salt":2}"#),
            ("f", r#"{"n":1}"#),
            ("g", r#"{"magic":"Hello world!"}"#),
        ]);
        assert_eq!(found, expected);
        let written = wrapping.wrap(found.clone(), None);
        assert!(stored.keys().all(|key| written.contains_key(key)));
        assert_eq!([&written["f"], &written["g"]], [&stored["f"], &stored["g"]]);
        assert_eq!([&written["a"], &written["b"]], [&found["a"], &found["b"]]);
        for key in ["d", "e", "h"] {
            assert_eq!(unwrap(metadata([(key, &written[key])])).0, found);
        }
    }

    /// A file that keyhost encrypted opens for OpenTofu's own provider and in a run, also after
    /// its provider and method have other names.
    #[test]
    fn a_run_finds_what_keyhost_encrypted() {
        let run = |key: &str| {
            let text = r#"{"external_data":{"format_version":1,"metadata":{"a":"{}"}}}"#;
            text.replace("\"a\"", &format!("\"{key}\""))
        };
        let first = Wrapping::default().wrap(metadata([("a", "{}")]), Some("run.m".to_owned()));
        assert_eq!(first, metadata([("a", "{}"), ("run.m", &run("a"))]));
        let (found, wrapping) = unwrap(first.clone());
        assert!(!wrapping.is_altered);
        assert_eq!(found, metadata([("a", "{}")]));
        assert_eq!(wrapping.wrap(found, Some("run.m".to_owned())), first);
        let next = wrapping.wrap(metadata([("b", "{}")]), Some("run.n".to_owned()));
        let expected = [("b", "{}"), ("run.m", &*run("b")), ("run.n", &run("b"))];
        assert_eq!(next, metadata(expected));
    }

    /// Whoever can write the file can make a run fail that others would not notice.
    #[test]
    fn a_run_that_would_find_something_else_is_noticed() {
        for (for_run, is_whole) in [
            (
                r#"{"external_data":{"format_version":1,"metadata":{"a":"{}"}}}"#,
                true,
            ),
            (
                r#"{"external_data":{"format_version":1,"metadata":{"x":"y"}}}"#,
                false,
            ),
            (
                r#"{"external_data":{"format_version":2,"metadata":{"a":"{}"}}}"#,
                false,
            ),
            (r#"{"foo":1}"#, false),
        ] {
            let (_, wrapping) = unwrap(metadata([("a", "{}"), ("run.m", for_run)]));
            assert_eq!(wrapping.is_whole("run.m", "a"), is_whole, "{for_run}");
            assert!(wrapping.is_whole("run.n", "a"));
        }
    }

    /// Rotating would write them again, beside its own, and look into no more than before.
    #[test]
    fn what_others_add_is_bounded() {
        let empty = r#"{"external_data":{"format_version":1,"metadata":{}}}"#.to_owned();
        let many = (0..1_000).map(|number| (number.to_string(), empty.clone()));
        let (_, wrapping) = unwrap(many.collect());
        let written = wrapping.wrap(metadata([("a", "{}")]), Some("run.m".to_owned()));
        assert_eq!(written.len(), 2);
        let parts: String = (0..200_000)
            .map(|number| format!("\"{number}\":\"\","))
            .collect();
        let large = format!(
            "{{\"external_data\":{{\"format_version\":1,\"metadata\":{{{parts}\"a\":\"\"}}}}}}"
        );
        assert_eq!(unwrap(metadata([("x", &large)])).0.len(), 1);
    }

    #[test]
    fn what_stands_in_the_open_is_not_replaced() {
        let own = r#"{"external_data":{"format_version":1,"metadata":{"a":"{}"}}}"#;
        let (found, wrapping) = unwrap(metadata([("a", "{\"n\":1}"), ("e", own)]));
        assert!(wrapping.is_altered);
        assert_eq!(found, metadata([("a", "{\"n\":1}")]));
    }

    #[test]
    fn everything_else_stays_as_it_is() {
        for text in [
            "",
            "{}",
            "[]",
            "{\"external_data\":{},\"x\":1}",
            "{\"external_data\":",
        ] {
            let (found, wrapping) = unwrap(metadata([("a", text)]));
            assert_eq!(found, metadata([("a", text)]));
            assert_eq!(wrapping.wrap(found, None)["a"], text);
        }
    }
}
