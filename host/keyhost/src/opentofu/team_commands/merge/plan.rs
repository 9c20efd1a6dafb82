//! Decides the result of a merge.
//!
//! This module and `generations` see neither secrets nor key providers, so the result cannot
//! depend on who runs the merge.
//!
//! If the versions have different entries for a key provider, the result has that of the version
//! that started a generation. If both or neither did, both entries must decrypt with the provider's
//! current key, and the merge starts a generation. It also starts one if each version has started
//! its own, or if a removal drops a key that the other version added under the same name.

use std::cmp::Reverse;

use super::generations::{self, Exposure};
use crate::keys::team::contents::{Contents, Removal};
use crate::keys::team::member::{Holder, Member};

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
        } = merge_holders(sides);

        // The first version's current generation can stay if its secret opens both histories, and
        // nobody who has it loses access.
        let is_same = second.has(&first.current().reference);
        let starts_generation = !first.has(&second.current().reference)
            || !dropped[0].is_empty()
            || is_same && !dropped[1].is_empty()
            || !undecided.is_empty()
            || !unrecorded.is_empty()
            || contents.recovery.len() != first.recovery.len();

        let (merged, exposures) = generations::merge(sides, &dropped, &contents, starts_generation);
        contents.generations = merged;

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
    let names: Vec<_> = side.holders().map(|holder| holder.name()).collect();
    let ids: Vec<_> = side.ids().collect();
    let entries: Vec<_> = side
        .members
        .iter()
        .map(|member| member.secret.clone())
        .collect();
    (current.number, names.len(), names, ids, current.id, entries)
}

#[derive(Default)]
struct Holders {
    /// The members and recovery keys of the result.
    contents: Contents,
    /// For each version, its holders that lose their role, or whose key was replaced.
    dropped: [Vec<Removal>; 2],
    undecided: Vec<Member>,
    superseded: Vec<String>,
    leaving: Vec<Member>,
    /// The keys that leave because of their name, and so have no record of their own.
    unrecorded: Vec<Removal>,
}

/// The second version must not be a descendant of the first.
///
/// A holder stays unless the other version has removed it in a generation that its own version
/// lacks. Replacing a provider's key is recorded as a removal, so that rule also picks the new key.
fn merge_holders(sides: [&Contents; 2]) -> Holders {
    let unseen = [0, 1].map(|side| sides[1 - side].removals_since(sides[side]));
    let is_removed = |holder: &Holder, side: usize| {
        let holder = holder.removal();
        unseen[side]
            .iter()
            .any(|(_, removal)| covers(removal, sides[1 - side], &holder))
    };

    let mut result = Holders::default();
    result.add_members(sides, is_removed);
    result.add_recovery_keys(sides, is_removed);

    for (dropped, unseen) in result.dropped.iter().zip(&unseen) {
        let unrecorded = dropped.iter().filter(|holder| {
            unseen.iter().all(|(_, removal)| removal.id != holder.id)
                && result.contents.member(&holder.id).is_none()
        });
        result.unrecorded.extend(unrecorded.cloned());
    }
    result
}

impl Holders {
    /// `is_removed` says whether the other version has removed a holder of the given side.
    fn add_members(&mut self, sides: [&Contents; 2], is_removed: impl Fn(&Holder, usize) -> bool) {
        for (side, contents) in sides.into_iter().enumerate() {
            for member in &contents.members {
                let id = member.holder.id();
                let twin = sides[1 - side].member(&id);
                let is_outdated = is_removed(&member.holder, side);

                match twin {
                    None if is_outdated => {
                        self.dropped[side].push(member.holder.removal());
                        self.leaving.push(member.clone());
                    }
                    None => self.contents.members.push(member.clone()),
                    Some(twin) if side == 0 => {
                        let outdated = [is_outdated, is_removed(&twin.holder, 1)];
                        self.choose(sides, [member, twin], outdated);
                    }
                    Some(_) => {}
                }
            }
        }
    }

    /// Follows [`Self::add_members`], because a member cannot be a recovery key too.
    fn add_recovery_keys(
        &mut self,
        sides: [&Contents; 2],
        is_removed: impl Fn(&Holder, usize) -> bool,
    ) {
        for (side, contents) in sides.into_iter().enumerate() {
            for key in &contents.recovery {
                let holder = Holder::Key(key.clone());
                let id = key.id();
                let has_twin = sides[1 - side].recovery.iter().any(|twin| twin.id() == id);

                if self.contents.member(&id).is_some() || !has_twin && is_removed(&holder, side) {
                    self.dropped[side].push(holder.removal());
                } else if side == 0 || !has_twin {
                    self.contents.recovery.push(key.clone());
                }
            }
        }
    }

    /// Keeps one entry of a member that both versions list. An entry is `outdated` if the other
    /// version has removed it.
    fn choose(&mut self, sides: [&Contents; 2], entries: [&Member; 2], outdated: [bool; 2]) {
        let kept = usize::from(outdated == [true, false]);
        self.contents.members.push(entries[kept].clone());
        if matches!(entries[0].holder, Holder::Key(_)) || entries[0].secret == entries[1].secret {
            return;
        }

        let [first, second] = sides.map(|side| side.current().reference);
        if outdated[0] != outdated[1] {
            self.dropped[1 - kept].push(entries[1 - kept].holder.removal());
        } else if first != second && sides[0].has(&second) {
            // Even release 0.2.0, which recorded no replacement, started a generation for it.
            self.superseded.push(entries[0].holder.id());
        } else {
            self.undecided.extend(entries.map(Member::clone));
        }
    }
}

/// Whether a removal in the version `remover` applies to `holder`: it names that key, or it names
/// the holder and no key with that name is left.
pub(super) fn covers(removal: &Removal, remover: &Contents, holder: &Removal) -> bool {
    removal.id == holder.id
        || removal.name == holder.name
            && remover.holders().all(|listed| listed.name() != holder.name)
}
