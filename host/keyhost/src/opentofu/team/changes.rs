//! Describes how two versions of a key file differ.

use std::iter;

use crate::keys::file::Warning;
use crate::keys::key_provider::team::contents::{Contents, Holder};

/// The result of a command that may change the key file.
#[non_exhaustive]
pub struct Outcome {
    /// One line for each change. If there is none, the file was not written.
    pub changes: Vec<String>,
    /// Whether a new generation was started, so that states have to be re-encrypted with it.
    pub needs_rekey: bool,
    /// Problems that did not prevent the write.
    pub warnings: Vec<Warning>,
}

impl Outcome {
    pub(super) fn new(old: &Contents, new: &Contents) -> Self {
        let current = |contents: &Contents| contents.generations.last().map(|it| it.reference);
        Self {
            changes: describe(old, new),
            needs_rekey: current(old).is_some_and(|reference| Some(reference) != current(new)),
            warnings: Vec::new(),
        }
    }
}

/// Returns one line for each change from `old` to `new`. For a new file, `old` is empty.
pub(super) fn describe(old: &Contents, new: &Contents) -> Vec<String> {
    let mut lines = Vec::new();
    let (before, after) = (entries(old), entries(new));
    let has = |entries: &[Entry], key| entries.iter().any(|(other, _)| other == key);
    for (verb, these, others) in [("added", &after, &before), ("removed", &before, &after)] {
        let changed = these.iter().filter(|(key, _)| !has(others, key));
        lines.extend(changed.map(|((role, _), holder)| format!("{verb} {role} {holder}")));
    }
    for (key, holder) in &after {
        let earlier = before.iter().find(|(other, _)| other == key);
        if let Some((_, earlier)) = earlier.filter(|(_, it)| it.name() != holder.name()) {
            lines.push(format!("renamed {earlier} to {}", holder.name()));
        }
    }
    for provider in new.providers() {
        let (address, services) = (&provider.address, &provider.services);
        if (old.providers()).any(|it| it.address == *address && it.services != *services) {
            let services = services.join(", ");
            lines.push(format!("member {address} now gets its key from {services}"));
        }
    }
    for generation in new.generations.iter().filter(|_| !old.members.is_empty()) {
        let (reference, is_retired) = (generation.reference, generation.is_retired);
        let verb = match old.position(&reference).map(|it| &old.generations[it]) {
            None if reference == new.current().reference => "started",
            None => "added",
            Some(known) if is_retired && !known.is_retired => "retired",
            Some(_) => continue,
        };
        lines.push(format!("{verb} generation {}", reference.number));
    }
    lines
}

/// A member or recovery key, by its role and ID.
type Entry = ((&'static str, String), Holder);

fn entries(contents: &Contents) -> Vec<Entry> {
    let roles =
        iter::repeat_n("member", contents.members.len()).chain(iter::repeat("recovery key"));
    let entries = roles.zip(contents.holders());
    (entries.map(|(role, holder)| ((role, holder.id()), holder))).collect()
}
