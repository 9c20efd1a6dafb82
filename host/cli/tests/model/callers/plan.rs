//! Turns a case into concrete actions, each with its outcome and the model that must hold after it.

use super::case::{Caller, Case, Operation, Route, Source, Step, Tree};
use super::launch::{Launch, Verb};
use super::model::{DEFAULT, Model, StateId};
use super::refusal::Refusal;
use super::rules;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stage {
    pub(crate) action: Action,
    pub(crate) model: Model,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    Create,
    Tofu(Launch),
    Status(usize, Caller, Option<Refusal>),
}

struct Planner {
    model: Model,
    stages: Vec<Stage>,
    revision: usize,
}

pub(crate) fn plan(case: &Case) -> Vec<Stage> {
    let mut planner = Planner {
        model: Model::new(&case.repository),
        stages: Vec::new(),
        revision: 0,
    };
    planner.push(Action::Create);
    for (index, module) in case.repository.modules.iter().enumerate() {
        if module.has_locations() {
            planner.prepare(planner.model.current(index), Verb::Init, &Caller::default());
        }
    }
    for step in &case.steps {
        planner.revision += 1;
        planner.step(step);
    }
    planner.stages
}

impl Planner {
    fn push(&mut self, action: Action) {
        let model = self.model.clone();
        self.stages.push(Stage { action, model });
    }

    fn step(&mut self, step: &Step) {
        let module = self.model.repository.module_in(step.slot);
        let (current, caller) = (self.model.current(module), &self.fit(module, &step.caller));
        let has_locations = self.model.repository.modules[module].has_locations();
        let mut others = self.model.places(module);
        others.retain(|id| *id != current);
        let other = others[step.choice % others.len()];
        let state = self.model.states.get(&current);
        let planned = match step.operation {
            Operation::Apply => None,
            Operation::ApplyElsewhere => (!has_locations).then_some((other, Verb::Apply)),
            Operation::Output => state.map(|_| (current, Verb::Output)),
            Operation::Status => return self.status(current, caller),
            Operation::Push => Some((current, Verb::Push)),
            Operation::Forget => state
                .filter(|state| state.has_resource)
                .map(|_| (current, Verb::Forget)),
            Operation::Switch if has_locations => Some((other, Verb::Init)),
            Operation::Switch => Some((other, Verb::SelectWorkspace)),
            Operation::Copy if has_locations => {
                self.create(current, caller);
                Some((other, Verb::Migrate(current)))
            }
            Operation::Copy => {
                let is_new =
                    |id: &StateId| id.place != DEFAULT && !self.model.workspaces.contains(id);
                others
                    .into_iter()
                    .find(is_new)
                    .map(|id| (id, Verb::NewWorkspace))
            }
            Operation::DeleteWorkspace if has_locations || other.place == DEFAULT => None,
            Operation::DeleteWorkspace => {
                self.create(other, caller);
                Some((other, Verb::DeleteWorkspace))
            }
            Operation::SavedPlan | Operation::MovedPlan => {
                self.prepare(current, Verb::SavePlan, caller);
                if has_locations && step.operation == Operation::MovedPlan {
                    self.prepare(other, Verb::Init, caller);
                }
                Some((current, Verb::ApplyPlan))
            }
            Operation::Plant => {
                let mut modules = 0..self.model.selected.len();
                let donor = modules.find(|other| self.model.refuses_key_of(module, *other));
                donor.map(|donor| {
                    let donor = self.model.current(donor);
                    self.create(donor, caller);
                    (current, Verb::OutputOf(donor))
                })
            }
        };
        let (state, verb) = planned.unwrap_or((current, Verb::Apply));
        self.launch(state, verb, caller.clone());
    }

    /// Drops the options of a caller that do not apply to the module.
    fn fit(&self, module: usize, caller: &Caller) -> Caller {
        let (repository, mut caller) = (&self.model.repository, caller.clone());
        let module = &repository.modules[module];
        let (own, _) = repository.nearest(module.zone);
        // `--config` turns the lookup off, so the declarations of other files would be lost.
        if caller.route == Route::Named && module.declared_in.is_some_and(|zone| zone != own) {
            caller.route = Route::Direct;
        }
        // Without `exec`, only `tofu` starts keyhost, so there is nowhere to put an option.
        if caller.route == Route::Exported {
            caller.sources.retain(|source| *source < Source::File);
        }
        caller.omitted = caller.omitted.filter(|zone| {
            repository.tree != Tree::WithoutGit
                && repository.configs[*zone].is_some()
                && caller.route != Route::Named
        });
        caller
    }

    /// Applies the state, unless it exists.
    fn create(&mut self, state: StateId, caller: &Caller) {
        if !self.model.states.contains_key(&state) {
            self.prepare(state, Verb::Apply, caller);
        }
    }

    /// Plans a command that a step depends on, and that therefore has to work.
    fn prepare(&mut self, state: StateId, verb: Verb, caller: &Caller) {
        let caller = rules::reliable(&self.model.repository, state.module, caller);
        self.launch(state, verb, caller);
    }

    fn launch(&mut self, state: StateId, verb: Verb, caller: Caller) {
        let mut outcome = rules::outcome(&self.model.repository, state.module, &caller);
        match verb {
            // These neither read a state's contents nor write them, so they need no key.
            Verb::Init | Verb::SelectWorkspace => outcome.must_fail = false,
            Verb::OutputOf(_) => outcome.require(Refusal::OtherKey),
            Verb::ApplyPlan if state != self.model.current(state.module) => {
                outcome.require(Refusal::MovedPlan);
            }
            _ => {}
        }
        let launch = Launch {
            state,
            verb,
            revision: self.revision,
            caller,
            outcome,
        };
        if !launch.outcome.must_fail {
            launch.record(&mut self.model);
        }
        self.push(Action::Tofu(launch));
    }

    /// Plans a `status --check` for one module, which must find the same key as `exec`.
    fn status(&mut self, current: StateId, caller: &Caller) {
        let caller = Caller {
            route: Route::Script,
            omitted: None,
            ..caller.clone()
        };
        let outcome = rules::outcome(&self.model.repository, current.module, &caller);
        if !outcome.causes.is_empty() {
            return;
        }
        self.create(current, &caller);
        let is_stale = self.model.states.iter().any(|(id, state)| {
            id.module == current.module
                && state.readers != self.model.configured_readers(*id, &caller.sources)
        });
        let refusal = is_stale.then_some(Refusal::Stale);
        self.push(Action::Status(current.module, caller, refusal));
    }
}
