//! Turns a case into concrete actions, each with its outcome and the model that must hold after it.

mod access;
mod apply;
mod missed;
mod plant;
mod pull;
mod team;

use super::case::{Actor, Case, Change, Name, Operation, Step};
use super::key_file::Version;
use super::model::{Model, StateId};
use super::refusal::Refusal;
use crate::model::OPERATOR;

pub(crate) use access::Who;
pub(crate) use apply::{Launch, Verb};
pub(crate) use plant::Plant;
pub(crate) use pull::Conflict;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stage {
    pub(crate) actor: Actor,
    pub(crate) action: Action,
    pub(crate) refusal: Option<Refusal>,
    pub(crate) model: Model,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    Create,
    Tofu(Launch),
    Rekey,
    /// Runs `rekey --allow-retired` for one module.
    Recover(usize),
    Status,
    /// Runs `status --check --without`. The stage's refusal is one that holds for any person.
    CheckAccess(Who),
    /// Also runs the steps that the check prints. No action can follow.
    Offboard(Who),
    Change {
        team: usize,
        change: Change,
    },
    Retire {
        team: usize,
    },
    Verify {
        team: usize,
        base: Version,
    },
    /// Runs `git merge`, and `team merge` for each of `conflicts`.
    Pull {
        from: usize,
        conflicts: Vec<Conflict>,
    },
    Publish,
    /// Runs the command with which the last refusal, in `module`, says to update the key file.
    Update {
        module: usize,
        /// Whether the checkout has changed that file too, so that it must not just be replaced.
        needs_merge: bool,
        passphrase: Option<Name>,
    },
    Plant(Plant),
    /// Puts back the state that the last forgery replaced.
    Restore(StateId),
}

struct Planner {
    model: Model,
    stages: Vec<Stage>,
    checks_access: bool,
}

pub(crate) fn plan(case: &Case, checks_access: bool) -> Vec<Stage> {
    let mut planner = Planner {
        model: Model::new(&case.repository),
        stages: Vec::new(),
        checks_access,
    };
    planner.push(operator(0), Action::Create, None);
    for step in &case.steps {
        planner.step(*step);
    }
    let last = case.steps.last().map_or(0, |step| step.actor.checkout);
    let last = last % case.repository.checkouts;
    planner.status(last);
    if checks_access {
        planner.offboard(last);
    }
    planner.stages
}

pub(crate) fn operator(checkout: usize) -> Actor {
    Actor {
        person: OPERATOR,
        checkout,
    }
}

impl Planner {
    fn push(&mut self, actor: Actor, action: Action, refusal: Option<Refusal>) {
        let model = self.model.clone();
        self.stages.push(Stage {
            actor,
            action,
            refusal,
            model,
        });
        self.model.time += 1;
    }

    fn step(
        &mut self,
        Step {
            mut actor,
            slot,
            operation,
        }: Step,
    ) {
        let repository = &self.model.repository;
        let module = repository.module_in(slot);
        let checkouts = repository.checkouts;
        let team = repository.modules[module].team;
        actor.checkout %= checkouts;
        match operation {
            Operation::Apply(apply) => self.apply(actor, module, apply),
            Operation::Job { is_stale } => self.job(actor.checkout, module, is_stale),
            Operation::Change(change) => self.change(actor, team, change),
            Operation::Rekey => self.rekey(actor),
            Operation::Retire => self.retire(actor, team),
            Operation::Pull(from) => self.pull(actor, from % checkouts),
            Operation::Publish => {
                self.model.published = self.model.checkouts[actor.checkout].clone();
                self.push(actor, Action::Publish, None);
            }
            Operation::CatchUp => self.catch_up(actor.checkout, module),
            Operation::Verify => self.verify(actor, team),
            Operation::SavedPlan(apply, change) => self.saved_plan(actor, module, apply, change),
            Operation::Miss(change, apply) => self.miss(actor.checkout, module, change, apply),
            Operation::Plant(forgery, probe, apply) => {
                self.plant(actor.checkout, module, forgery, probe, apply);
            }
        }
        if matches!(operation, Operation::Rekey | Operation::Retire) {
            self.check_access(actor.checkout);
        }
    }

    /// Plans a `rekey`. It re-encrypts every state that the actor can read, unless the state lists
    /// a member who is missing from the actor's key file, or that file is outdated. The command
    /// fails if it has to skip any state, or one is absent.
    fn rekey(&mut self, mut actor: Actor) {
        let model = &mut self.model;
        // It is unspecified whether `rekey` needs the key of a team that has no states. If the
        // actor is not a member of such a team, the operator runs the command instead.
        let is_unspecified =
            |team| !model.is_member(actor, team) && model.states_of(team).count() == 0;
        if (0..model.repository.teams().len()).any(is_unspecified) {
            actor.person = OPERATOR;
        }
        let mut refusal = None;
        let mut found = model.states.clone();
        found.retain(|id, _| !model.deleted.contains(&id.module));
        for (id, state) in found {
            let problem = model.problem(actor.checkout, id);
            let unlisted = problem.filter(|reason| *reason == Refusal::UnlistedReader);
            match model.write_refusal(actor, id).or(unlisted) {
                None => model.write(actor.checkout, id, state.revision),
                reason => refusal = reason,
            }
        }
        let gap = model.absent().next().map(|_| Refusal::Absent);
        self.push(actor, Action::Rekey, refusal.or(gap));
    }

    /// `status` is the most expensive check, so it runs only after a merge conflict, after a
    /// forgery and at the end of a case.
    fn status(&mut self, checkout: usize) {
        if self
            .stages
            .last()
            .is_some_and(|last| last.action == Action::Status)
        {
            return;
        }
        self.check_access(checkout);
        let is_unretired = self
            .model
            .files(checkout)
            .any(|file| file.has_unretired_removal());
        let obstacle = self.model.obstacles(checkout).next();
        let refusal = obstacle.or(is_unretired.then_some(Refusal::Unretired));
        self.push(operator(checkout), Action::Status, refusal);
    }
}
