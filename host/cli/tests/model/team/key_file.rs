//! The model of one version of a team key file.

use std::collections::BTreeSet;

use super::case::{Change, Name};

pub(crate) type Names = BTreeSet<Name>;

/// An index into `Model::versions`, which lists every key file version that has existed.
pub(crate) type Version = usize;

/// A generation is identified by the version that started it.
pub(crate) type Generation = Version;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct KeyFile {
    pub(crate) team: usize,
    pub(crate) members: Names,
    pub(crate) recovery: Names,
    pub(crate) current: Generation,
    /// All generations in the file, including the current one and the retired ones.
    pub(crate) generations: BTreeSet<Generation>,
    pub(crate) retired: BTreeSet<Generation>,
    /// Each removed name, with the generation that its removal started.
    pub(crate) removals: BTreeSet<(Generation, Name)>,
    /// This version and its ancestors in Git.
    pub(crate) history: BTreeSet<Version>,
}

impl KeyFile {
    pub(crate) fn new(version: Version, team: usize, members: &[Name]) -> Self {
        Self {
            team,
            members: members.iter().copied().collect(),
            recovery: Names::new(),
            current: version,
            generations: [version].into(),
            retired: BTreeSet::new(),
            removals: BTreeSet::new(),
            history: [version].into(),
        }
    }

    /// The members and the recovery keys, to which a state's recovery entry is encrypted.
    pub(crate) fn names(&self) -> Names {
        &self.members | &self.recovery
    }

    pub(crate) fn changed(&self, version: Version, change: Change) -> Self {
        let mut file = self.successor(version);
        match change {
            Change::Rotate => {}
            Change::Add(name) => {
                file.members.insert(name);
                return file;
            }
            Change::AddRecovery(name) => {
                file.recovery.insert(name);
            }
            Change::Remove(name) => {
                file.members.remove(name);
                file.recovery.remove(name);
                file.removals.insert((version, name));
            }
        }
        file.start_generation(version)
    }

    /// Returns `None` if there is no generation to retire.
    pub(crate) fn after_retire(&self, version: Version) -> Option<Self> {
        let mut file = self.successor(version);
        file.retired = &self.generations - &[self.current].into();
        (file.retired != self.retired).then_some(file)
    }

    pub(crate) fn merged(&self, version: Version, other: &Self) -> Self {
        // Each side's removals apply to the other side's entries. A removal that both sides have is
        // ignored, because a name that is still listed was added again afterwards.
        let kept = |ours: &Names, theirs: &Names| {
            &(ours - &other.removed_since(self)) | &(theirs - &self.removed_since(other))
        };
        let file = Self {
            members: kept(&self.members, &other.members),
            recovery: kept(&self.recovery, &other.recovery),
            generations: &self.generations | &other.generations,
            retired: &self.retired | &other.retired,
            removals: &self.removals | &other.removals,
            history: &self.history | &other.history,
            ..*self
        };
        file.successor(version).start_generation(version)
    }

    /// The names that were removed by a removal that this file has and `other` lacks.
    pub(crate) fn removed_since(&self, other: &Self) -> Names {
        let removals = self.removals.difference(&other.removals);
        removals.map(|(_, name)| *name).collect()
    }

    /// Whether `team verify` accepts this file as a successor of `base`.
    pub(crate) fn extends(&self, base: &Self) -> bool {
        // Every name in `base` must still be listed or have been removed explicitly. A name that
        // was added in `base` but never reached this file was not removed, even if this file has a
        // new generation.
        let accounted = &self.names() | &self.removed_since(base);
        self.generations.is_superset(&base.generations)
            && self.retired.is_superset(&base.retired)
            && accounted.is_superset(&base.names())
    }

    fn successor(&self, version: Version) -> Self {
        let mut file = self.clone();
        file.history.insert(version);
        file
    }

    fn start_generation(mut self, version: Version) -> Self {
        self.current = version;
        self.generations.insert(version);
        self
    }
}
