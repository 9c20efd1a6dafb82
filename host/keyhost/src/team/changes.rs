//! Describes how two versions of a key file differ.

use std::collections::BTreeSet;

use crate::file::Warning;
use crate::key_provider::team::contents::Contents;

/// The result of a command that may change the key file.
#[non_exhaustive]
pub struct Outcome {
    /// One line for each change. If there is none, the file was not written.
    pub changes: Vec<String>,
    /// Whether states have to move to a new generation.
    pub needs_rekey: bool,
    /// Problems that did not prevent the write.
    pub warnings: Vec<Warning>,
}

impl Outcome {
    pub(super) fn new(old: &Contents, new: &Contents) -> Self {
        let current = |contents: &Contents| contents.generations.last().map(|it| it.stamp);
        Self {
            changes: describe(old, new),
            needs_rekey: current(old).is_some_and(|stamp| Some(stamp) != current(new)),
            warnings: Vec::new(),
        }
    }
}

/// `old` is empty for a new file.
pub(super) fn describe(old: &Contents, new: &Contents) -> Vec<String> {
    let mut lines = Vec::new();
    let (before, after) = (labels(old), labels(new));
    for (verb, these, others) in [("added", &after, &before), ("removed", &before, &after)] {
        let others: BTreeSet<_> = others.iter().collect();
        let changed = these.iter().filter(|it| !others.contains(it));
        lines.extend(changed.map(|(_, label)| format!("{verb} {label}")));
    }
    let is_same_generation = old.generations.last() == new.generations.last();
    for provider in new.providers() {
        let mut earlier = old.providers();
        match earlier.find(|it| it.address == provider.address) {
            Some(it) if it.services != provider.services => lines.push(format!(
                "member {} now gets its key from {}",
                provider.address,
                provider.services.join(", ")
            )),
            Some(it) if is_same_generation && it.metadata != provider.metadata => {
                lines.push(format!("renewed member {}", provider.address));
            }
            _ => {}
        }
    }
    for generation in new.generations.iter().filter(|_| !old.members.is_empty()) {
        let (stamp, is_retired) = (generation.stamp, generation.is_retired);
        let verb = match old.position(&stamp).map(|it| &old.generations[it]) {
            None if stamp == new.current().stamp => "started",
            None => "added",
            Some(known) if is_retired && !known.is_retired => "retired",
            Some(_) => continue,
        };
        lines.push(format!("{verb} generation {}", stamp.number));
    }
    lines
}

/// The ID and description of each member and recovery key.
fn labels(contents: &Contents) -> Vec<(String, String)> {
    let members = contents.members.iter().map(|it| &it.holder);
    let members = members.map(|holder| (holder.id(), format!("member {holder}")));
    let recovery = (contents.recovery.iter()).map(|key| (key.id(), format!("recovery key {key}")));
    members.chain(recovery).collect()
}
