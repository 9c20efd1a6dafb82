//! The model of one version of a team key file.

mod merge;

use std::collections::{BTreeMap, BTreeSet};

use super::case::{Change, Name, is_passphrase, listed_name};

pub(crate) type Names = BTreeSet<Name>;

/// An index into `Model::versions`, which lists every key file version that has existed.
pub(crate) type Version = usize;

/// A generation is identified by the version that started it.
pub(crate) type Generation = Version;

/// A removed name or replaced passphrase, with the generation that this started.
pub(crate) type Removal = (Generation, Name);

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct KeyFile {
    pub(crate) team: usize,
    /// People, and at most one passphrase.
    pub(crate) members: Names,
    pub(crate) recovery: Names,
    /// The version that encrypted the current secret for the provider member.
    pub(crate) provider_entry: Option<Version>,
    pub(crate) current: Generation,
    /// All generations in the file, including the current one and the retired ones.
    pub(crate) generations: BTreeSet<Generation>,
    pub(crate) retired: BTreeSet<Generation>,
    /// Each removal, with the generations that its holder may know.
    pub(crate) removals: BTreeMap<Removal, BTreeSet<Generation>>,
    /// The removals after which `retire` has run.
    pub(crate) retired_removals: BTreeSet<Removal>,
    /// This version and its ancestors in Git.
    pub(crate) history: BTreeSet<Version>,
}

impl KeyFile {
    pub(crate) fn new(version: Version, team: usize, members: &[Name]) -> Self {
        Self {
            team,
            members: members.iter().copied().collect(),
            recovery: Names::new(),
            provider_entry: None,
            current: version,
            generations: [version].into(),
            retired: BTreeSet::new(),
            removals: BTreeMap::new(),
            retired_removals: BTreeSet::new(),
            history: [version].into(),
        }
    }

    /// The people and the recovery keys, to which a state's recovery entry is encrypted.
    pub(crate) fn names(&self) -> Names {
        &self.people() | &self.recovery
    }

    /// The generations that are not retired, including the current one.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = Generation> {
        self.generations.difference(&self.retired).copied()
    }

    /// Whether a former member, recovery key or passphrase may know an accepted generation.
    pub(crate) fn has_unretired_removal(&self) -> bool {
        let mut removals = self.removals.iter();
        removals.any(|((_, name), known)| {
            !self.names().contains(name) && self.accepted().any(|it| known.contains(&it))
        })
    }

    pub(crate) fn passphrase(&self) -> Option<Name> {
        self.members
            .iter()
            .copied()
            .find(|name| is_passphrase(name))
    }

    pub(crate) fn changed(&self, version: Version, change: Change) -> Self {
        let mut file = self.successor(version);
        if let Some(name) = self.removed_by(change) {
            file.members.remove(name);
            file.recovery.remove(name);
            file.removals
                .insert((version, name), self.generations.clone());
        }
        match change {
            Change::Rotate | Change::Remove(_) => {}
            Change::Add(name) => {
                file.members.insert(name);
                return file;
            }
            Change::AddRecovery(name) => {
                file.recovery.insert(name);
            }
            Change::SetPassphrase(name) => {
                file.members.insert(name);
                if file.provider_entry.replace(version).is_none() {
                    return file;
                }
            }
        }
        file.start_generation(version)
    }

    /// The holder that a change removes. Replacing a passphrase is a removal of the old one.
    pub(crate) fn removed_by(&self, change: Change) -> Option<Name> {
        match change {
            Change::Remove(name) => Some(name),
            Change::SetPassphrase(_) => self.passphrase(),
            Change::Rotate | Change::Add(_) | Change::AddRecovery(_) => None,
        }
    }

    /// Returns `None` if there is no generation to retire.
    pub(crate) fn after_retire(&self, version: Version) -> Option<Self> {
        let mut file = self.successor(version);
        file.retired = &self.generations - &[self.current].into();
        file.retired_removals = self.removals.keys().copied().collect();
        (file.retired != self.retired).then_some(file)
    }

    /// The listed names of the removals that this file has and `other` lacks.
    pub(crate) fn removed_since(&self, other: &Self) -> Names {
        let unseen = self
            .removals
            .keys()
            .filter(|it| !other.removals.contains_key(it));
        unseen.map(|(_, name)| listed_name(name)).collect()
    }

    /// Whether `team verify` accepts this file as a successor of `base`.
    pub(crate) fn extends(&self, base: &Self) -> bool {
        // Every name in `base` must still be listed or have been removed explicitly. A name that
        // was added in `base` but never reached this file was not removed, even if this file has a
        // new generation.
        let accounted = &self.listed() | &self.removed_since(base);
        self.generations.is_superset(&base.generations)
            && self.retired.is_superset(&base.retired)
            && self.retired_removals.is_superset(&base.retired_removals)
            && accounted.is_superset(&base.listed())
            && (self.current != base.current || self.lists_members_of(base))
    }

    /// Whether this file lists the members of another one with the same generation. Only an
    /// identical entry shows that a provider has the same key.
    pub(crate) fn lists_members_of(&self, other: &Self) -> bool {
        other.members.is_subset(&self.members)
            && (other.provider_entry.is_none() || other.provider_entry == self.provider_entry)
    }

    fn people(&self) -> Names {
        let members = self.members.iter().copied();
        members.filter(|name| !is_passphrase(name)).collect()
    }

    fn listed(&self) -> Names {
        let holders = self.members.union(&self.recovery);
        holders.map(|name| listed_name(name)).collect()
    }

    fn successor(&self, version: Version) -> Self {
        let mut file = self.clone();
        file.history.insert(version);
        file
    }

    fn start_generation(mut self, version: Version) -> Self {
        self.current = version;
        self.generations.insert(version);
        self.provider_entry = self.passphrase().map(|_| version);
        self
    }
}
