//! An edit of a block between writing data and reading it, and the words that report its result.

use keyhost_policy::descriptor::Attribute;

use crate::generator::{KeySource, Refusal, TrialBlock};

pub(super) const UNREADABLE: &str = "makes existing data unreadable";

pub(super) const EXPECTED: &str = "the key that encrypted the data";

/// Data that was written with `key` under the block `before`, and is read under `after`.
pub(super) struct Edit<'a> {
    pub(super) before: &'a TrialBlock,
    pub(super) metadata: Option<&'a str>,
    pub(super) key: &'a KeySource,
    pub(super) after: TrialBlock,
    pub(super) next_key: NextKey<'a>,
}

/// The key that the edited block gives to new data, for comparison with that of the existing data.
#[derive(Clone, Copy)]
pub(super) enum NextKey<'a> {
    Known(&'a KeySource),
    /// The component gives no key without a response from its service.
    NeedsService,
    /// The existing metadata is in a format that generated blocks do not write.
    OtherFormat,
}

impl Edit<'_> {
    /// Says how the edit changes one attribute.
    pub(super) fn describe(&self, attribute: &Attribute) -> String {
        let from = self.before.assignment(attribute);
        let to = self.after.assignment(attribute);

        match (self.before.value(attribute), self.after.value(attribute)) {
            (None, _) => format!("adding {to:.60}"),
            (_, None) => format!("removing {from:.60}"),
            _ => {
                let (_, value) = to.split_once(" = ").unwrap_or_default();
                format!("changing {from:.60} to {value:.60}")
            }
        }
    }

    /// How `read`, the result of reading the data after the edit, differs from its key, if it does.
    pub(super) fn reading_problem(&self, read: &Result<KeySource, Refusal>) -> Option<String> {
        Some(match (self.key, read) {
            (key, Ok(read)) if key == read => return None,
            // An exceeded limit is no loss, because the operator can configure the host's limits.
            (_, Err(Refusal::Limit(_))) => return None,
            (_, Err(refusal)) => refusal.to_string(),
            (KeySource::Request(key), Ok(KeySource::Request(read))) => {
                format!("the request {}", key.difference(read))
            }
            (KeySource::Recipe(key), Ok(KeySource::Recipe(read))) => key.difference(read),
            _ => "the key is different".to_owned(),
        })
    }
}

/// [`Recipe::differs_in_parameters`](crate::generator::Recipe::differs_in_parameters) for any keys:
/// whether both are derived, with the same labels, but with another cost, hash or length.
pub(super) fn differs_in_parameters(key: &KeySource, other: &KeySource) -> bool {
    match (key, other) {
        (KeySource::Recipe(key), KeySource::Recipe(other)) => key.differs_in_parameters(other),
        _ => false,
    }
}
