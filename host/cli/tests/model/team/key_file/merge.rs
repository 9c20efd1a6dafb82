//! The rules of `team merge`. The result depends only on the two files. The passphrase of whoever
//! runs it can cause a refusal, but never another result.

use std::collections::BTreeSet;

use super::{Generation, KeyFile, Names, Removal, Version};
use crate::team::case::{Name, PROVIDER, listed_name};
use crate::team::refusal::Refusal;

impl KeyFile {
    pub(crate) fn merged(&self, version: Version, other: &Self) -> Self {
        // A removal that both sides have is ignored, because a name that is still listed was added
        // again afterwards.
        let kept = |ours: &Names, theirs: &Names| {
            let own = &(ours - &other.removed_since(self)) | &(theirs - &self.removed_since(other));
            &own | &(ours & theirs)
        };
        let newer = if self.contains(other) { self } else { other };
        let mut file = Self {
            members: kept(&self.people(), &other.people()),
            recovery: kept(&self.recovery, &other.recovery),
            provider_entry: None,
            generations: &self.generations | &other.generations,
            retired: &self.retired | &other.retired,
            retired_removals: &self.retired_removals | &other.retired_removals,
            history: &self.history | &other.history,
            ..newer.clone()
        };
        if let Some(side) = self.provider_side(other) {
            file.members.extend(side.passphrase());
            let has_secret = side.current == file.current;
            file.provider_entry = side.provider_entry.filter(|_| has_secret).or(Some(version));
        }
        file.retire_known_generations([self, other]);
        let is_diverged = !self.contains(other) && !other.contains(self);
        if is_diverged || self.is_undecided(other) {
            file = file.start_generation(version);
        }
        // With nothing left to retire, every removal is complete.
        if file.retired.len() + 1 == file.generations.len() {
            file.retired_removals = file.removals.keys().copied().collect();
        }
        file.successor(version)
    }

    /// Why a member of both sides who has this passphrase cannot merge them.
    pub(crate) fn merge_refusal(&self, other: &Self, passphrase: Option<Name>) -> Option<Refusal> {
        if self.is_undecided(other) && [self.passphrase(), other.passphrase()] != [passphrase; 2] {
            return Some(Refusal::UndecidedProvider);
        }
        let merged = self.merged(Version::MAX, other);
        let receives_secret = merged.provider_entry == Some(Version::MAX);
        (receives_secret && merged.passphrase() != passphrase).then_some(Refusal::StalePassphrase)
    }

    /// The side whose provider member the merge keeps.
    pub(crate) fn provider_side<'a>(&'a self, other: &'a Self) -> Option<&'a Self> {
        let sides = [(self, other), (other, self)].into_iter();
        let candidates = sides.filter(|(side, other)| {
            side.passphrase().is_some()
                && (other.passphrase().is_some() || !side.lacks_removal_in(other))
        });
        let rank =
            |(side, other): &(&Self, &Self)| (!side.lacks_removal_in(other), side.contains(other));
        candidates.max_by_key(rank).map(|(side, _)| side)
    }

    /// Whether both sides list the provider, and the files do not show which entry is newer.
    fn is_undecided(&self, other: &Self) -> bool {
        let entries = self.provider_entry.zip(other.provider_entry);
        entries.is_some_and(|(ours, theirs)| ours != theirs)
            && self.lacks_removal_in(other) == other.lacks_removal_in(self)
            && self.contains(other) == other.contains(self)
    }

    /// Whether `other` has removed or replaced the provider in a generation that this file lacks.
    fn lacks_removal_in(&self, other: &Self) -> bool {
        other.removed_since(self).contains(PROVIDER)
    }

    fn contains(&self, other: &Self) -> bool {
        self.generations.contains(&other.current)
    }

    /// Combines what both sides show about each removed holder. Once a removal is retired, no
    /// generation that its holder may know is accepted.
    fn retire_known_generations(&mut self, sides: [&Self; 2]) {
        for &removal in sides.iter().flat_map(|side| side.removals.keys()) {
            // A person who is a member again has every secret anyway.
            let is_back = self.people().contains(removal.1);
            let known = sides.iter().filter(|_| !is_back);
            let known: BTreeSet<_> = known
                .flat_map(|side| side.known_to(removal, self))
                .collect();
            if self.retired_removals.contains(&removal) {
                self.retired.extend(&known);
            }
            self.removals.insert(removal, known);
        }
    }

    /// This side's generations that the holder of a removal on either side may know.
    fn known_to(&self, removal: Removal, merged: &Self) -> BTreeSet<Generation> {
        if let Some(known) = self.removals.get(&removal) {
            return known.clone();
        }
        let is_holder = |name: &Name| listed_name(name) == listed_name(removal.1);
        let dropped = &(&self.members - &merged.members) | &(&self.recovery - &merged.recovery);
        if dropped.iter().any(is_holder) {
            return self.generations.clone();
        }
        let own = self
            .removals
            .iter()
            .filter(|((_, name), _)| is_holder(name));
        own.flat_map(|(_, known)| known.clone()).collect()
    }
}
