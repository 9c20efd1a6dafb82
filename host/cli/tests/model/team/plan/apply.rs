//! Plans the commands that run `tofu`.

use super::{Action, Planner};
use crate::team::case::{Actor, Apply, Change, Kind, Layout, Start, is_passphrase};
use crate::team::key_file::Version;
use crate::team::model::StateId;
use crate::team::refusal::Refusal;

/// A `tofu` command whose options have been adjusted to be valid for its module.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Launch {
    pub(crate) state: StateId,
    pub(crate) verb: Verb,
    pub(crate) start: Start,
    pub(crate) runs_init: bool,
    /// The key file that [`Start::Outdated`] begins with.
    pub(crate) outdated: Option<Version>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Verb {
    Apply,
    SavePlan,
    ApplyPlan,
}

impl Planner {
    pub(super) fn apply(&mut self, actor: Actor, module: usize, apply: Apply) {
        let launch = self.launch(actor, module, apply, Verb::Apply);
        let refusal = self.model.write_refusal(actor, launch.state);
        if refusal.is_none() {
            self.model
                .write(actor.checkout, launch.state, self.model.time);
        }
        self.push(actor, Action::Tofu(launch), refusal);
    }

    pub(super) fn job(&mut self, checkout: usize, module: usize, is_stale: bool) {
        let file = self
            .model
            .file(checkout, self.model.repository.modules[module].team);
        let mut removed = file.removals.keys().map(|(_, name)| *name);
        let stale = removed.rfind(|name| is_stale && is_passphrase(name));
        if let Some(person) = stale.or(file.passphrase()) {
            self.apply(Actor { person, checkout }, module, Apply::SIMPLEST);
        }
    }

    pub(super) fn saved_plan(&mut self, actor: Actor, module: usize, apply: Apply, change: Change) {
        let launch = self.launch(actor, module, apply, Verb::SavePlan);
        let team = self.model.team_of(launch.state);
        let revision = self.model.time;
        let refusal = self.model.write_refusal(actor, launch.state);
        self.push(actor, Action::Tofu(launch), refusal);
        if refusal.is_some() {
            return;
        }
        let generation = self.model.file(actor.checkout, team).current;
        self.change(actor, team, change);
        let launch = self.launch(actor, module, apply, Verb::ApplyPlan);
        let is_current = self.model.file(actor.checkout, team).current == generation;
        if is_current {
            self.model.write(actor.checkout, launch.state, revision);
        }
        self.push(
            actor,
            Action::Tofu(launch),
            (!is_current).then_some(Refusal::EarlierPlan),
        );
    }

    pub(super) fn state_of(&self, module: usize, apply: Apply) -> StateId {
        let has_workspaces = self.model.repository.modules[module].has_workspaces;
        let workspace = if has_workspaces { apply.workspace } else { 0 };
        StateId { module, workspace }
    }

    fn launch(&self, actor: Actor, module: usize, apply: Apply, verb: Verb) -> Launch {
        let model = &self.model;
        let state = self.state_of(module, apply);
        let kind = model.repository.modules[module].kind;
        let team = model.team_of(state);
        let history = &model.file(actor.checkout, team).history;
        let outdated = history.iter().copied().find(|version| {
            *version != model.checkouts[actor.checkout][team]
                && model.versions[*version].members.contains(actor.person)
        });
        // `exec` unlocks the key of the directory that it starts in. If the root has its own team,
        // only a member of that team can start `exec` in the root.
        let has_root_key =
            model.repository.layout != Layout::NestedTeam || model.is_member(actor, 0);
        let fits = match apply.start {
            Start::InModule => true,
            Start::FromRoot | Start::Script | Start::Nested => has_root_key,
            Start::Outdated => outdated.is_some(),
            Start::Plain => kind == Kind::Block,
        };
        let start = if fits { apply.start } else { Start::InModule };
        Launch {
            state,
            verb,
            start,
            // `init` fails in a workspace that does not exist yet.
            runs_init: apply.runs_init && state.workspace == 0 && kind != Kind::Unit,
            outdated: outdated.filter(|_| start == Start::Outdated),
        }
    }
}
