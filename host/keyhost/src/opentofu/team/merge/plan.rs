//! Decides the result of a merge.
//!
//! This module and its two helpers see neither secrets nor key providers, so the result cannot
//! depend on who runs the merge.

use std::cmp::Reverse;

use super::generations::{self, Exposure};
use super::holders::{self, Holders};
use crate::keys::key_provider::team::contents::{Contents, Member, Removal};

/// The result of a merge, and what has to be checked before it is written.
pub(crate) struct Plan {
    /// The result, without the new generation. Each member has the entry of one of the versions.
    pub(crate) contents: Contents,
    /// The removals to record, if a generation has to be started.
    pub(crate) new_generation: Option<Vec<Removal>>,
    /// The entries of providers for which the files do not show which one is newer. They can be
    /// merged only if they have the same key.
    pub(crate) undecided: Vec<Member>,
    /// The providers whose entry in an ancestor gives way to the descendant's, although no
    /// replacement is recorded. The files do not show whether the two have the same key.
    pub(super) superseded: Vec<String>,
    /// The members of either version that are not members of the result.
    pub(crate) leaving: Vec<Member>,
    /// The generations that neither version has retired, but the result does.
    pub(crate) exposures: Vec<Exposure>,
}

impl Plan {
    /// Merges two versions that have a generation in common. Their order does not matter.
    pub(crate) fn new(one: &Contents, two: &Contents) -> Self {
        let mut sides = [one, two];
        sides.sort_by_cached_key(|side| Reverse(rank(side)));
        let [first, second] = sides;
        let Holders {
            mut contents,
            dropped,
            undecided,
            superseded,
            leaving,
            unrecorded,
        } = holders::merge(sides);
        // The first version's current generation can stay if its secret opens both histories, and
        // nobody who has it loses access.
        let is_same = second.has(&first.current().reference);
        let starts_generation = !first.has(&second.current().reference)
            || !dropped[0].is_empty()
            || is_same && !dropped[1].is_empty()
            || !undecided.is_empty()
            || !unrecorded.is_empty()
            || contents.recovery.len() != first.recovery.len();
        let exposures;
        (contents.generations, exposures) =
            generations::merge(sides, &dropped, &contents, starts_generation);
        Self {
            contents,
            new_generation: starts_generation.then_some(unrecorded),
            undecided,
            superseded,
            leaving,
            exposures,
        }
    }
}

/// Orders the versions by their contents. One that contains the other ranks higher. The higher one
/// decides what the files leave open: the order of the members, and the name of a renamed key.
fn rank(side: &Contents) -> impl Ord + use<> {
    let current = side.current().reference;
    let names: Vec<_> = side.holders().map(|it| it.name()).collect();
    let ids: Vec<_> = side.ids().collect();
    let entries: Vec<_> = side.members.iter().map(|it| it.secret.clone()).collect();
    (current.number, names.len(), names, ids, current.id, entries)
}
