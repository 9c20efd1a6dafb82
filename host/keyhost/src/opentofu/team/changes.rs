//! Describes how two versions of a key file differ.

use std::collections::BTreeSet;
use std::iter;

use crate::keys::file::Warning;
use crate::keys::team::contents::Contents;
use crate::keys::team::member::Holder;

/// The result of a command that may change the key file.
#[non_exhaustive]
pub struct Outcome {
    /// One line for each change. If there is none, the file was not written.
    pub changes: Vec<String>,
    /// Whether a new generation was started, so that states have to be re-encrypted with it.
    pub needs_rekey: bool,
    /// Whether a merge has retired a generation that states of either version may use.
    #[doc(hidden)]
    pub retires_states: bool,
    /// Problems that did not prevent the write.
    pub warnings: Vec<Warning>,
}

impl Outcome {
    pub(super) fn new(old: &Contents, new: &Contents) -> Self {
        let current = |contents: &Contents| contents.generations.last().map(|it| it.reference);
        Self {
            changes: describe(old, new),
            needs_rekey: current(old).is_some_and(|reference| Some(reference) != current(new)),
            retires_states: false,
            warnings: Vec::new(),
        }
    }
}

/// Returns one line for each change from `old` to `new`. For a new file, `old` is empty.
pub(super) fn describe(old: &Contents, new: &Contents) -> Vec<String> {
    let mut lines = of_access(old, new);
    for generation in new.generations.iter().filter(|_| !old.members.is_empty()) {
        let reference = generation.reference;
        let is_retired = generation.is_retired;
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

/// The lines of [`describe`] that are about members and recovery keys.
pub(super) fn of_access(old: &Contents, new: &Contents) -> Vec<String> {
    let before = entries(old);
    let after = entries(new);
    let find = |entries: &[Entry], key| entries.iter().position(|(other, _)| other == key);
    let mut lines = Vec::new();
    for ((role, id), holder) in after.iter().filter(|it| find(&before, &it.0).is_none()) {
        lines.push(match last_removal(new, id) {
            Some(number) => {
                format!("added {role} {holder}, which was removed in generation {number}")
            }
            None => format!("added {role} {holder}"),
        });
    }
    for ((role, _), holder) in before.iter().filter(|it| find(&after, &it.0).is_none()) {
        lines.push(format!("removed {role} {holder}"));
    }
    let removals = new.removals_since(old);
    let listed: BTreeSet<_> = old.ids().chain(new.ids()).collect();
    for (number, removal) in removals.iter().filter(|(_, it)| !listed.contains(&it.id)) {
        // If the old version has removed the key too, it knows that the key had access.
        if last_removal(old, &removal.id).is_none() {
            lines.push(format!(
                "{} was added and then removed in generation {number}, and may know earlier secrets",
                removal.name
            ));
        }
    }
    for (key @ (role, id), holder) in &after {
        let Some((_, earlier)) = find(&before, key).map(|it| &before[it]) else {
            continue;
        };
        if earlier.name() != holder.name() {
            lines.push(format!("renamed {earlier} to {}", holder.name()));
        }
        let removal = removals.iter().rfind(|(_, removal)| removal.id == *id);
        lines.extend(match (earlier, holder, removal) {
            (Holder::Provider(old), Holder::Provider(new), _) if old.services != new.services => {
                Some(format!(
                    "member {id} now gets its key from {}",
                    new.services.join(", ")
                ))
            }
            (_, _, None) => None,
            (_, Holder::Provider(_), _) => {
                Some(format!("replaced the passphrase or key of member {id}"))
            }
            (_, Holder::Key(_), Some((number, _))) => Some(format!(
                "kept {role} {holder}, which was removed in generation {number} and added again"
            )),
        });
    }
    lines
}

/// The number of the last generation that removed the holder with this ID.
pub(super) fn last_removal(contents: &Contents, id: &str) -> Option<u32> {
    let mut generations = contents.generations.iter();
    let found = generations.rfind(|it| it.removed.iter().any(|removal| removal.id == id));
    found.map(|it| it.reference.number)
}

/// A member or recovery key, by its role and ID.
type Entry = ((&'static str, String), Holder);

fn entries(contents: &Contents) -> Vec<Entry> {
    let roles =
        iter::repeat_n("member", contents.members.len()).chain(iter::repeat("recovery key"));
    let entries = roles.zip(contents.holders());
    entries
        .map(|(role, holder)| ((role, holder.id()), holder))
        .collect()
}
