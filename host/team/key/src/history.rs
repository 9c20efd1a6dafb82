//! Works out, from a key file's generations, which secrets a removed member may know.
//!
//! A *generation* is one version of the team's secret, and its secret also opens the earlier ones.
//! A *removal* is a generation that was started to shut out some *holders* (members or recovery
//! keys), whom its `removed` field lists. `keyhost team retire` stops accepting states of earlier
//! generations, and so *retires* every removal made so far.
//!
//! The file has no links between generations. A new one takes the next number, so two branches can
//! use the same number, and a merge keeps both:
//!
//! ```text
//! 1 -+- 2a (removes Bob) -+- 3 (started by the merge)
//!    +- 2b (a rotation) --+
//! ```
//!
//! The *predecessors* of a generation are those with the previous number. Whoever knew it knew one
//! of them. So if Bob knew none of them, the numbering shows that he does not know this one either.
//! Above, he knew 2b, so the numbering cannot show that for 3. [`Notes`] record such facts.
//!
//! Every `all` here is sorted by number, as the parser and the merge guarantee.

use std::collections::BTreeSet;

use crate::contents::{Generation, Removal};
use crate::metadata::{GenerationRef, Id};
use crate::notes::Notes;

/// The generations that the holders removed in generation `removal_id` cannot know. They are
/// assumed to know all others. The last of `all` must be the current one, which only the present
/// members get.
pub fn unknown_to(all: &[Generation], removal_id: &Id) -> BTreeSet<Id> {
    let mut unknown = unknown_by_numbering_or_note(all, removal_id);
    unknown.extend(all.last().map(|current| current.reference.id));
    unknown
}

fn unknown_by_numbering_or_note(all: &[Generation], removal_id: &Id) -> BTreeSet<Id> {
    let mut unknown = BTreeSet::new();
    for generation in all {
        if is_unknown_by_numbering(all, generation, removal_id, &unknown)
            || generation.notes.unknown_to.contains(removal_id)
        {
            unknown.insert(generation.reference.id);
        }
    }
    unknown
}

/// Whether `generation` needs no note to be unknown to the holders removed in `removal_id`, given
/// the earlier generations that are `unknown` to them.
pub fn is_unknown_by_numbering(
    all: &[Generation],
    generation: &Generation,
    removal_id: &Id,
    unknown: &BTreeSet<Id>,
) -> bool {
    if generation.reference.id == *removal_id {
        return true;
    }

    let previous = predecessors(all, generation);
    let is_unknown = |earlier: &Generation| unknown.contains(&earlier.reference.id);
    !previous.is_empty() && previous.iter().all(is_unknown)
}

/// Whether `retire` has run since `removal`.
///
/// The evidence is a retired predecessor. But a merge can bring one in from another branch, or
/// retire one itself. The removal then has the note `is_pending`, until `retire` does run.
pub fn is_removal_retired(all: &[Generation], removal: &Generation) -> bool {
    follows_retired(all, removal) && !removal.notes.is_pending
}

/// Whether a predecessor is retired. Any one counts, because the file does not say which of them
/// `generation` was started from.
pub fn follows_retired(all: &[Generation], generation: &Generation) -> bool {
    predecessors(all, generation)
        .iter()
        .any(|earlier| earlier.is_retired)
}

fn predecessors<'a>(all: &'a [Generation], generation: &Generation) -> &'a [Generation] {
    let number = u64::from(generation.reference.number);
    let next_number = |other: &Generation| u64::from(other.reference.number) + 1;

    let start = all.partition_point(|other| next_number(other) < number);
    let end = all.partition_point(|other| next_number(other) <= number);
    &all[start..end]
}

/// Appends a generation, which no holder that was removed so far learns. `reference` must have the
/// next number.
pub fn append(all: &mut Vec<Generation>, reference: GenerationRef, removed: Vec<Removal>) {
    let mut new = Generation {
        reference,
        is_retired: false,
        removed,
        notes: Notes::default(),
    };
    new.notes.is_pending = !new.removed.is_empty() && follows_retired(all, &new);

    let removals = all.iter().filter(|earlier| !earlier.removed.is_empty());
    for removal in removals {
        // `unknown_to` does not apply here. In a merge, the last of `all` may be one like 2b above.
        let removal_id = &removal.reference.id;
        let unknown = unknown_by_numbering_or_note(all, removal_id);
        if !is_unknown_by_numbering(all, &new, removal_id, &unknown) {
            new.notes.unknown_to.insert(*removal_id);
        }
    }
    all.push(new);
}

/// Retires all generations but the current one, and with them every removal.
pub fn retire(all: &mut [Generation]) {
    for (age, generation) in all.iter_mut().rev().enumerate() {
        generation.is_retired = age > 0;
        generation.notes.is_pending = false;
    }
}
