//! What a key file shows about who knew which generation.
//!
//! The file has no links between generations, but each one's number is one higher than that of the
//! newest generation before it. A secret also opens all earlier ones. So whoever knew a generation
//! knew one with the previous number, and whoever knew none of those does not know this one.

use std::collections::BTreeSet;

use crate::keys::team::contents::{Generation, Removal};
use crate::keys::team::metadata::{GenerationRef, Id};
use crate::keys::team::notes::Notes;

/// The generations that the holders who were removed in `removal` cannot have known. They are
/// assumed to know all others. The last of `all` must be the current one.
pub(super) fn unknown_to(all: &[Generation], removal: &Id) -> BTreeSet<Id> {
    let mut unknown = BTreeSet::new();
    for generation in all {
        if is_implied(all, generation, removal, &unknown)
            || generation.notes.unknown_to.contains(removal)
        {
            unknown.insert(generation.reference.id);
        }
    }
    unknown.extend(all.last().map(|current| current.reference.id));
    unknown
}

/// Whether `generation` needs no note to be unknown to the holders removed in `removal`, given the
/// earlier generations that are `unknown` to them.
pub(super) fn is_implied(
    all: &[Generation],
    generation: &Generation,
    removal: &Id,
    unknown: &BTreeSet<Id>,
) -> bool {
    let previous = predecessors(all, generation);
    generation.reference.id == *removal
        || !previous.is_empty()
            && previous
                .iter()
                .all(|earlier| unknown.contains(&earlier.reference.id))
}

/// Whether `retire` has run since the removals that started `removal`.
pub(super) fn is_retired(all: &[Generation], removal: &Generation) -> bool {
    follows_retired(all, removal) && !removal.notes.is_pending
}

pub(super) fn follows_retired(all: &[Generation], generation: &Generation) -> bool {
    predecessors(all, generation)
        .iter()
        .any(|earlier| earlier.is_retired)
}

/// The generations with the previous number. `generation` was started from one of them.
fn predecessors<'a>(all: &'a [Generation], generation: &Generation) -> &'a [Generation] {
    let number = u64::from(generation.reference.number);
    let below =
        |limit: u64| all.partition_point(|other| u64::from(other.reference.number) + 1 < limit);
    &all[below(number)..below(number + 1)]
}

/// Appends a generation, which no holder that was removed so far learns.
pub(super) fn append(all: &mut Vec<Generation>, reference: GenerationRef, removed: Vec<Removal>) {
    let mut new = Generation {
        reference,
        is_retired: false,
        removed,
        notes: Notes::default(),
    };
    new.notes.is_pending = !new.removed.is_empty() && follows_retired(all, &new);

    // `unknown_to` treats the last generation as current, which the last one of a merge is not.
    all.push(new.clone());
    for removal in all
        .iter()
        .filter(|generation| !generation.removed.is_empty())
    {
        let id = &removal.reference.id;
        if !is_implied(all, &new, id, &unknown_to(all, id)) {
            new.notes.unknown_to.insert(*id);
        }
    }

    all.pop();
    all.push(new);
}

/// Retires all generations but the current one, and with them every removal.
pub(super) fn retire(all: &mut [Generation]) {
    for (age, generation) in all.iter_mut().rev().enumerate() {
        generation.is_retired = age > 0;
        generation.notes.is_pending = false;
    }
}
