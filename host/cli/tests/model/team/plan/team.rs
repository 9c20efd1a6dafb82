//! Plans two kinds of step: `keyhost team` commands, and pulls from one checkout into
//! another.

use super::{Action, Planner, operator};
use crate::team::case::{Actor, Change, Name, PEOPLE, RECOVERY_KEYS};
use crate::team::key_file::KeyFile;
use crate::team::refusal::Refusal;

impl Planner {
    pub(super) fn change(&mut self, actor: Actor, team: usize, change: Change) {
        let (file, version) = (
            self.model.file(actor.checkout, team),
            self.model.versions.len(),
        );
        let change = with_valid_name(file, change).unwrap_or(Change::Rotate);
        let is_self_removal = change == Change::Remove(actor.person);
        let refusal = self
            .membership(actor, team)
            .or(is_self_removal.then_some(Refusal::SelfRemoval));
        if refusal.is_none() {
            self.commit(actor, file.changed(version, change));
            match change {
                Change::Rotate => {}
                Change::Add(name) | Change::AddRecovery(name) => self.model.readmit(team, name),
                Change::Remove(name) => {
                    self.model.departures.insert((version, name));
                }
            }
        }
        self.push(actor, Action::Change { team, change }, refusal);
    }

    pub(super) fn retire(&mut self, actor: Actor, team: usize) {
        let model = &self.model;
        let problem = model
            .states_of(team)
            .find_map(|id| model.problem(actor.checkout, id));
        let refusal = self.membership(actor, team).or(problem);
        let retired = model
            .file(actor.checkout, team)
            .after_retire(model.versions.len());
        if let Some(file) = retired.filter(|_| refusal.is_none()) {
            self.commit(actor, file);
        }
        self.push(actor, Action::Retire { team }, refusal);
    }

    pub(super) fn verify(&mut self, actor: Actor, team: usize) {
        let file = self.model.file(actor.checkout, team).clone();
        for (base, other) in self.model.versions.clone().iter().enumerate() {
            // Verify against every version of every team's key file. Using the other team's
            // version as the base simulates a key file that was replaced entirely.
            let diverged = (!file.extends(other)).then_some(Refusal::Diverged);
            let refusal = self.membership(actor, team).or(diverged);
            self.push(actor, Action::Verify { team, base }, refusal);
        }
    }

    pub(super) fn pull(&mut self, mut actor: Actor, from: usize) {
        let model = &self.model;
        let (teams, here) = (0..model.repository.teams().len(), actor.checkout);
        let sides = |team| [here, from].map(|checkout| model.file(checkout, team).clone());
        let is_behind = |[ours, theirs]: &[KeyFile; 2]| !ours.history.is_superset(&theirs.history);
        let (conflicts, updates): (Vec<_>, Vec<_>) = teams
            .map(sides)
            .filter(is_behind)
            .partition(|[ours, theirs]| !theirs.history.is_superset(&ours.history));
        if conflicts.is_empty() && updates.is_empty() || conflicts.iter().any(may_be_identical) {
            return;
        }
        let teams: Vec<_> = conflicts.iter().map(|[ours, _]| ours.team).collect();
        let action = Action::Pull {
            from,
            conflicts: teams.clone(),
        };
        let person = actor.person;
        if conflicts
            .iter()
            .flatten()
            .any(|side| !side.members.contains(person))
        {
            // The person is not a member in one of the two conflicting key files. If they were
            // removed, the merge must be refused. If only one side added them, the outcome depends
            // on which secrets they have, and the model does not predict it. In both cases the
            // operator, who is always a member, then merges.
            let is_removed = |[ours, theirs]: &[KeyFile; 2]| {
                was_removed_by(ours, theirs, person) || was_removed_by(theirs, ours, person)
            };
            if conflicts.iter().any(is_removed) {
                self.push(actor, action.clone(), Some(Refusal::NotMember));
            }
            actor = operator(here);
        }
        for [KeyFile { team, .. }, _] in updates {
            self.model.checkouts[here][team] = self.model.checkouts[from][team];
        }
        for [ours, theirs] in &conflicts {
            self.commit(actor, ours.merged(self.model.versions.len(), theirs));
        }
        self.push(actor, action, None);
        for team in &teams {
            self.verify(actor, *team);
        }
        if !teams.is_empty() {
            self.status(here);
        }
    }

    fn membership(&self, actor: Actor, team: usize) -> Option<Refusal> {
        (!self.model.is_member(actor, team)).then_some(Refusal::NotMember)
    }

    fn commit(&mut self, actor: Actor, file: KeyFile) {
        self.model.checkouts[actor.checkout][file.team] = self.model.versions.len();
        self.model.versions.push(file);
    }
}

/// Returns `change`, with another name if it adds a name that the file already lists or removes one
/// that it does not list. Returns `None` if there is no suitable name.
fn with_valid_name(file: &KeyFile, change: Change) -> Option<Change> {
    let choose = |preferred: Name, others: &[Name], is_listed: bool| {
        let mut names = [preferred].into_iter().chain(others.iter().copied());
        names.find(|name| file.names().contains(name) == is_listed)
    };
    match change {
        Change::Rotate => Some(change),
        Change::Add(name) => choose(name, &PEOPLE, false).map(Change::Add),
        Change::AddRecovery(name) => choose(name, &RECOVERY_KEYS, false).map(Change::AddRecovery),
        Change::Remove(name) => {
            let others = [&RECOVERY_KEYS, &PEOPLE[1..]].concat();
            choose(name, &others, true).map(Change::Remove)
        }
    }
}

/// Whether `side` has removed the person and `other` lacks that removal. `side` then has a secret
/// that the person cannot get from either file.
fn was_removed_by(side: &KeyFile, other: &KeyFile, person: Name) -> bool {
    !side.members.contains(person) && side.removed_since(other).contains(person)
}

/// Whether both sides may have identical bytes, because each ran `retire` on the same file. Git
/// would then merge them without the conflict that the model expects.
fn may_be_identical([ours, theirs]: &[KeyFile; 2]) -> bool {
    (ours.current, &ours.members) == (theirs.current, &theirs.members)
        && ours.retired == theirs.retired
        && !ours.retired.is_empty()
}
