//! The expected key files and states after a step. Nothing here runs a program.

use std::collections::{BTreeMap, BTreeSet};

use super::case::{Actor, Forgery, Kind, Name, PEOPLE, Repository, is_passphrase};
use super::key_file::{KeyFile, Names, Removal, Version};
use super::refusal::Refusal;
use crate::case::WORKSPACES;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StateId {
    pub(crate) module: usize,
    pub(crate) workspace: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct State {
    /// The key file version that encrypted the state, or `None` if the state was forged without
    /// this team's secret.
    pub(crate) version: Option<Version>,
    pub(crate) forgery: Option<Forgery>,
    /// The value of the state's `revision` output, which identifies the apply that wrote it.
    pub(crate) revision: usize,
    /// The [`Model::time`] of the last write. The file's bytes must not change unless this value
    /// does.
    pub(crate) written: usize,
    /// The people who must not be able to read the state: they were removed before some write of
    /// it, and were not added again.
    pub(crate) excluded: Names,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Model {
    pub(crate) repository: Repository,
    pub(crate) versions: Vec<KeyFile>,
    /// The current version of each key file, indexed by checkout and then by team.
    pub(crate) checkouts: Vec<Vec<Version>>,
    /// The version of each key file on the remote's default branch. Empty without such a branch.
    pub(crate) published: Vec<Version>,
    pub(crate) states: BTreeMap<StateId, State>,
    /// The removals of holders that were not added again in any checkout.
    pub(crate) departures: BTreeSet<Removal>,
    /// The modules that are missing from the checkout while a command runs.
    pub(crate) deleted: BTreeSet<usize>,
    pub(crate) time: usize,
}

impl Model {
    pub(crate) fn new(repository: &Repository) -> Self {
        let teams = 0..repository.teams().len();
        // The nested team (index 1) has one member fewer than the root's team.
        let file = |team| KeyFile::new(team, team, &PEOPLE[..3 - team]);
        Self {
            repository: repository.clone(),
            versions: teams.clone().map(file).collect(),
            checkouts: vec![teams.collect(); repository.checkouts],
            published: Vec::new(),
            states: BTreeMap::new(),
            departures: BTreeSet::new(),
            deleted: BTreeSet::new(),
            time: 0,
        }
    }

    pub(crate) fn file(&self, checkout: usize, team: usize) -> &KeyFile {
        &self.versions[self.checkouts[checkout][team]]
    }

    pub(crate) fn files(&self, checkout: usize) -> impl Iterator<Item = &KeyFile> {
        self.checkouts[checkout]
            .iter()
            .map(|it| &self.versions[*it])
    }

    /// How many of a checkout's key files list a person or recovery key.
    pub(crate) fn listings(&self, checkout: usize, name: Name) -> usize {
        let lists = |file: &&KeyFile| file.names().contains(name);
        self.files(checkout).filter(lists).count()
    }

    pub(crate) fn team_of(&self, id: StateId) -> usize {
        self.repository.modules[id.module].team
    }

    pub(crate) fn is_member(&self, actor: Actor, team: usize) -> bool {
        self.file(actor.checkout, team)
            .members
            .contains(actor.person)
    }

    /// Every possible state location, whether or not the state exists.
    pub(crate) fn locations(&self) -> Vec<StateId> {
        let mut locations = Vec::new();
        for (module, details) in self.repository.modules.iter().enumerate() {
            let workspaces = 0..=usize::from(details.has_workspaces);
            locations.extend(workspaces.map(|workspace| StateId { module, workspace }));
        }
        locations
    }

    /// The states of a team that a search finds.
    pub(crate) fn states_of(&self, team: usize) -> impl Iterator<Item = StateId> {
        self.states
            .keys()
            .copied()
            .filter(move |id| self.team_of(*id) == team && !self.deleted.contains(&id.module))
    }

    /// The modules that a search finds, but that have no state in any workspace.
    pub(crate) fn stateless(&self) -> impl Iterator<Item = usize> {
        (0..self.repository.modules.len()).filter(|module| {
            !self.deleted.contains(module) && self.states.keys().all(|id| id.module != *module)
        })
    }

    /// The stateless modules whose state another checkout may have. A Terragrunt unit that keeps its
    /// state outside the repository is just not deployed yet.
    pub(crate) fn absent(&self) -> impl Iterator<Item = usize> {
        self.stateless()
            .filter(|module| self.repository.modules[*module].kind != Kind::Unit)
    }

    pub(crate) fn name(&self, id: StateId) -> String {
        let directory = self.repository.directory(id.module);
        format!(
            "the state of {directory} in workspace {}",
            WORKSPACES[id.workspace]
        )
    }

    /// Records a write of the state with the checkout's key file. The readers do not depend on how
    /// `tofu` was started (invariant 1 in `main.rs`), so this takes no details of the command.
    pub(crate) fn write(&mut self, checkout: usize, id: StateId, revision: usize) {
        let version = self.checkouts[checkout][self.team_of(id)];
        let removals = &self.versions[version].removals;
        let departures = self
            .departures
            .iter()
            .filter(|it| removals.contains_key(it));
        let mut excluded: Names = departures.map(|(_, name)| *name).collect();
        excluded.extend(self.states.get(&id).iter().flat_map(|old| &old.excluded));
        let state = State {
            version: Some(version),
            forgery: None,
            revision,
            written: self.time,
            excluded,
        };
        self.states.insert(id, state);
    }

    /// Stops expecting a removed person or recovery key to be locked out, because it was added
    /// again.
    pub(crate) fn readmit(&mut self, team: usize, name: Name) {
        self.departures.retain(|(generation, other)| {
            (self.versions[*generation].team, *other) != (team, name)
        });
        for (id, state) in &mut self.states {
            if self.repository.modules[id.module].team == team {
                state.excluded.remove(name);
            }
        }
    }

    /// The readers of a state encrypted with `version`: the recipients of its recovery entry, and
    /// the members of every key file version that contains its generation's secret.
    pub(crate) fn readers(&self, version: Version) -> Names {
        let writer = &self.versions[version];
        let files = self.versions.iter();
        let files = files.filter(|file| file.generations.contains(&writer.current));
        &files.flat_map(|file| file.members.clone()).collect() | &writer.names()
    }

    /// Why the actor cannot read or create the state.
    pub(crate) fn refusal(&self, actor: Actor, id: StateId) -> Option<Refusal> {
        if !self.is_member(actor, self.team_of(id)) {
            return Some(Refusal::NotMember);
        }
        self.mismatch(actor.checkout, id)
            .filter(|reason| *reason != Refusal::Earlier)
    }

    /// Why the actor's `tofu` cannot write the state, or save a plan for it.
    pub(crate) fn write_refusal(&self, actor: Actor, id: StateId) -> Option<Refusal> {
        let drops_reader = self.drops_reader(actor.checkout, id);
        let old_branch = self.old_branch(actor.checkout, self.team_of(id));

        // A state that has the checkout's generation confirms the write, so keyhost asks no server.
        let is_confirmed =
            self.states.contains_key(&id) && self.mismatch(actor.checkout, id).is_none();
        let sees_default_branch = !self.repository.is_single_branch || !is_confirmed;
        self.refusal(actor, id)
            .or(old_branch.filter(|_| sees_default_branch))
            .or(drops_reader.then_some(Refusal::UnlistedReader))
    }

    /// The refusal for a checkout whose key file lacks a generation of the default branch.
    pub(crate) fn old_branch(&self, checkout: usize, team: usize) -> Option<Refusal> {
        let published = self.published_file(team)?;
        let is_current = published
            .generations
            .is_subset(&self.file(checkout, team).generations);
        (!is_current).then_some(Refusal::OldBranch)
    }

    fn published_file(&self, team: usize) -> Option<&KeyFile> {
        Some(&self.versions[*self.published.get(team)?])
    }

    /// Whether the state has the checkout's generation, and a member whom neither the checkout nor
    /// the default branch lists.
    fn drops_reader(&self, checkout: usize, id: StateId) -> bool {
        if self.problem(checkout, id) != Some(Refusal::UnlistedReader) {
            return false;
        }

        let team = self.team_of(id);
        let writer = self.states[&id].version.map(|it| &self.versions[it]);
        let Some((writer, published)) = writer.zip(self.published_file(team)) else {
            return true;
        };
        let listed = &self.file(checkout, team).members | &published.members;
        !writer.members.is_subset(&listed)
    }

    /// Why `status --check` must fail for the state, and `team retire` must be refused.
    pub(crate) fn problem(&self, checkout: usize, id: StateId) -> Option<Refusal> {
        self.mismatch(checkout, id).or_else(|| {
            let writer = &self.versions[self.states.get(&id)?.version?];
            let is_listed = self.file(checkout, writer.team).lists_members_of(writer);
            (!is_listed).then_some(Refusal::UnlistedReader)
        })
    }

    /// Why `status --check` must fail, also with `--without` for any person.
    pub(crate) fn obstacles(&self, checkout: usize) -> impl Iterator<Item = Refusal> {
        let states = self.states.keys();
        let problems = states.filter_map(move |id| self.problem(checkout, *id));
        problems.chain(self.absent().map(|_| Refusal::Absent))
    }

    /// Whether the checkout accepts a generation from before a removal, on any branch, of `name` or
    /// of a passphrase. A key file does not show who had a passphrase, or which states a recovery
    /// key could read, so `--without` may then fail although the oracle finds no access.
    pub(crate) fn is_in_doubt(&self, checkout: usize, name: Name) -> bool {
        let accepted = BTreeSet::from_iter(self.files(checkout).flat_map(KeyFile::accepted));
        let mut removals = self.versions.iter().flat_map(|file| &file.removals);
        removals.any(|((_, holder), known)| {
            (*holder == name || is_passphrase(holder)) && !known.is_disjoint(&accepted)
        })
    }

    /// Why the state, if it exists, is not on the checkout's current generation.
    pub(crate) fn mismatch(&self, checkout: usize, id: StateId) -> Option<Refusal> {
        let state = self.states.get(&id)?;
        let Some(version) = state.version else {
            return state.forgery.map(Refusal::Forged);
        };
        let file = self.file(checkout, self.team_of(id));
        let writer = &self.versions[version];
        if writer.current == file.current {
            None
        } else if file.retired.contains(&writer.current) {
            Some(Refusal::Retired)
        } else if file.generations.contains(&writer.current) {
            Some(Refusal::Earlier)
        } else if writer.generations.contains(&file.current) {
            Some(Refusal::Newer)
        } else {
            Some(Refusal::Forked)
        }
    }
}
