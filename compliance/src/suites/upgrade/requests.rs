//! Decides whether two releases ask a service for the same key, without sending their requests.
//!
//! A release may follow a change of the service's API, so `/v1/prod/decrypt` may become
//! `/v2/prod/unwrap`. But `prod` comes from the user's block, and may select the key. The rules:
//!
//! 1. Each *segment* of the old URL (a piece between delimiters) must still be sent, in the URL or
//!    elsewhere, unless it is a constant of the API.
//! 2. The value of each other *part* (a field, a header or the body) must still be sent, though
//!    perhaps under a new name.
//! 3. No field may be added, unless it is empty or its value has only moved there. A new header
//!    counts as a field only if the new release starts to wrap keys with its value.
//!
//! The user's test server can show that a change of a network component's body is harmless, but
//! only for the main block. [`merged_values`](super::merged_values) finds the values that such a
//! body edits in other blocks.

use std::collections::BTreeSet;

use crate::generator::{ObservedRequest, PartName};
use crate::suites::properties::Generated;

/// The parts of a request that may change between releases.
#[derive(Default)]
pub(super) struct Tolerance {
    /// The segments that may disappear: the API's constants, and those that [`Self::accept`] adds.
    constants: BTreeSet<String>,
    /// The parts that may change or disappear, whatever their value. See [`Self::accept`].
    accepted: BTreeSet<PartName>,
}

impl Tolerance {
    /// Takes a segment for a constant if the old release's unwrap URL has it for every generated
    /// block. Only a KMS component writes a key offline and has such a URL. For any other, or
    /// without generated blocks, no segment is known to be a constant.
    pub(super) fn new(old: Option<&Generated<'_>>) -> Self {
        let Some(old) = old else {
            return Self::default();
        };

        let urls = old
            .blocks
            .trials()
            .iter()
            .filter_map(|trial| trial.strong_key()?.key.request())
            .map(ObservedRequest::segments);
        let mut constants: BTreeSet<_> = urls
            .reduce(|all, one| &all & &one)
            .unwrap_or_default()
            .into_iter()
            .map(str::to_owned)
            .collect();

        // The blocks are generated from the case file's main block, often by extending its values.
        // If `prod` only becomes `prod/x`, every URL has the segment `prod`, but it is no constant.
        // A value may span several segments, as an address with a port does.
        let values = old
            .probe
            .attributes
            .iter()
            .filter_map(|attribute| old.main.block.value(attribute)?.as_str());
        for segment in values.flat_map(|value| value.split(['/', ':'])) {
            constants.remove(segment);
        }

        Self {
            constants,
            accepted: BTreeSet::new(),
        }
    }

    /// Allows the differences between two requests that are known to give the same key, because
    /// the user's test server has returned it for both.
    ///
    /// That is known for only one block, while other blocks have other values. So a part that
    /// differs is exempted by its name, for every block. Rule 3 is not relaxed.
    pub(super) fn accept(&mut self, old: &ObservedRequest, new: &ObservedRequest) {
        let before = old.segments();
        let after = new.segments();
        self.constants.extend(
            before
                .difference(&after)
                .map(|segment| (*segment).to_owned()),
        );

        let changed = old.parts.iter().filter(|part| !new.parts.contains(part));
        self.accepted.extend(changed.map(|(name, _)| name.clone()));
    }

    pub(super) fn has_accepted_parts(&self) -> bool {
        !self.accepted.is_empty()
    }

    /// Why the new request may not return the key of the old one. `None` if it follows the rules.
    pub(super) fn loss(&self, old: &ObservedRequest, new: &ObservedRequest) -> Option<String> {
        // A value from the metadata, such as a key version, only seems constant, because the
        // generated blocks get the same example response.
        let is_variable = |segment: &&str| {
            !self.constants.contains(*segment) || old.stored.iter().any(|value| value == segment)
        };
        let loses_segment = old
            .segments()
            .into_iter()
            .filter(is_variable)
            .any(|segment| !old.is_segment_kept_by(new, segment));
        if loses_segment {
            return Some(format!(
                "the request goes to {} instead of {}",
                new.url, old.url
            ));
        }

        for (name, value) in &old.parts {
            if self.accepted.contains(name) {
                continue;
            }

            // A value may move only if the new request has no part with its old name.
            // A stored one that keeps its name must keep its JSON type, because `3` is not `"3"`.
            let is_sent = if new.parts.iter().any(|(other, _)| other == name) {
                new.parts.contains(&(name.clone(), value.clone()))
                    && old.integers.contains(name) == new.integers.contains(name)
            } else {
                value.is_empty() || new.has(value)
            };
            if !is_sent {
                return Some(format!("the request changes or drops {name}"));
            }
        }

        // A service may bind a ciphertext to any field, as it does to associated data.
        let name = old.part_added_by(new)?;
        Some(format!(
            "the request adds {name}, which the old release did not send"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::{ObservedRequest, PartName, Tolerance};

    fn request(url: &str, parts: &[(&str, &str)]) -> ObservedRequest {
        let owned = |(name, value): &(&str, &str)| {
            (PartName::Field((*name).to_owned()), (*value).to_owned())
        };
        let parts: Vec<_> = parts.iter().map(owned).collect();
        ObservedRequest {
            url: url.to_owned(),
            parts,
            ..ObservedRequest::default()
        }
    }

    #[test]
    fn constants_and_names_may_change_but_values_may_not() {
        let tolerance = Tolerance {
            constants: ["v1", "decrypt"].map(str::to_owned).into(),
            ..Tolerance::default()
        };
        let old = request("a/v1/Prod/decrypt", &[("text", "c")]);
        for (url, parts, is_lost) in [
            ("a/v2/Prod/unwrap", &[("text", "c")][..], false),
            (
                "a/v1/Prod/decrypt",
                &[("blob", "c"), ("format", "raw")],
                true,
            ),
            ("a/v1/Prod/decrypt", &[("blob", "c")], false),
            ("a/v1/Prod/decrypt", &[("text", "c"), ("aad", "Prod")], true),
            ("a/v1/Prod/decrypt", &[("text", "c"), ("aad", "")], false),
            ("a/v2/decrypt", &[("text", "c"), ("key", "Prod")], false),
            ("a/v1/prod/decrypt", &[("text", "c")], true),
            ("b/v1/Prod/decrypt", &[("text", "c")], true),
            ("a/v1/Prod/decrypt", &[("text", "d"), ("other", "c")], true),
            ("a/v1/Prod/decrypt", &[], true),
            (
                "a/v1/Prod/decrypt",
                &[("text", "c"), ("context", "new")],
                true,
            ),
        ] {
            let loss = tolerance.loss(&old, &request(url, parts));
            assert_eq!(loss.is_some(), is_lost, "{url} {parts:?}: {loss:?}");
        }
    }

    #[test]
    fn a_value_with_a_colon_may_move_into_the_url() {
        let old = request("a/decrypt", &[("key", "team:prod")]);
        let loss = |url| Tolerance::default().loss(&old, &request(url, &[]));
        assert_eq!(loss("a/team:prod/decrypt"), None);
        assert!(loss("a/team:dev/decrypt").is_some());
    }

    #[test]
    fn a_new_header_is_a_loss_only_if_keys_are_wrapped_with_its_value() {
        let old = request("a/decrypt", &[]);
        let mut new = request("a/decrypt", &[]);
        new.parts
            .push((PartName::Header("a".to_owned()), "prod".to_owned()));
        assert!(Tolerance::default().loss(&old, &new).is_none());
        new.wrap_fields.push(("a".to_owned(), "prod".to_owned()));
        assert!(Tolerance::default().loss(&old, &new).is_some());
    }

    #[test]
    fn a_stored_integer_may_not_become_a_string() {
        let string = request("a/decrypt", &[("version", "3")]);
        let mut integer = string.clone();
        integer
            .integers
            .insert(PartName::Field("version".to_owned()));
        assert_ne!(integer, string);
        let loss = |old, new| Tolerance::default().loss(old, new);
        assert!(loss(&integer, &string).is_some() && loss(&string, &integer).is_some());
        assert!(loss(&integer, &integer).is_none());
    }

    #[test]
    fn a_segment_is_not_kept_by_another_with_the_same_value() {
        let old = request("a/transit/decrypt/transit", &[]);
        let loss = |url| Tolerance::default().loss(&old, &request(url, &[]));
        assert!(loss("a/kms/decrypt/transit").is_some());
        assert!(loss("a/v2/transit/decrypt/transit").is_none());
    }
}
