//! Turns a case into concrete actions, each with the model that must hold after it.

use super::case::{Case, Edit, Key, Kind, Origin, ReadFault, Start, Step, WriteFault};
use super::model::{Model, State, Verdict};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stage {
    pub(crate) action: Action,
    pub(crate) model: Model,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    Create,
    /// Puts the model's state at the location of this data source.
    Store(usize),
    /// Writes the configurations. The string describes the change in the failure report.
    Write(String),
    Regenerate(Option<WriteFault>),
    Plan(Start, Option<ReadFault>),
    Status,
    Retire {
        removes_fallbacks: bool,
    },
}

struct Planner {
    model: Model,
    stages: Vec<Stage>,
}

pub(crate) fn plan(case: &Case) -> Vec<Stage> {
    let genuine = |source| State {
        key: case.config.chain(Some(source)).method,
        is_forged: false,
    };
    let mut planner = Planner {
        model: Model {
            config: case.config,
            parent: case.parent,
            block: case.has_block.then_some(case.config),
            states: (0..case.sources).map(genuine).collect(),
            shares_names: case.shares_names,
            shortened: None,
        },
        stages: Vec::new(),
    };
    planner.push(Action::Create);
    for step in &case.steps {
        planner.step(*step);
    }
    planner.stages
}

impl Planner {
    fn push(&mut self, action: Action) {
        let model = self.model.clone();
        self.stages.push(Stage { action, model });
    }

    fn step(&mut self, step: Step) {
        let sources = self.model.states.len();
        match step {
            Step::Plan(start, fault) => self.read(start, fault),
            Step::Store(source, origin, start) => {
                self.store(source % sources, origin);
                self.read(start, None);
            }
            Step::Edit(edit, start) => {
                self.model.config.edit(edit, sources);
                self.push(Action::Write(format!("edit {edit:?}")));
                self.push(Action::Status);
                self.read(start, None);
            }
            Step::EditParent(Edit::Fallback(_), _) => {}
            Step::EditParent(edit, start) => {
                if let Some(parent) = &mut self.model.parent {
                    parent.edit(edit, sources);
                    self.push(Action::Write(format!("edit the parent's {edit:?}")));
                    self.read(start, None);
                }
            }
            Step::Regenerate(fault) => self.regenerate(fault),
            Step::Status => self.push(Action::Status),
            Step::Retire { removes_fallbacks } => self.retire(removes_fallbacks),
            Step::RemoveReader(provider) => self.remove_reader(provider),
        }
    }

    fn store(&mut self, source: usize, origin: Origin) {
        let model = &mut self.model;
        let other = |offset| Some((source + offset) % model.states.len());
        let key = match (origin, model.parent) {
            (Origin::Holder(offset) | Origin::Outsider(offset), _) => {
                model.config.chain(other(offset)).method
            }
            (Origin::Parent, Some(parent)) => parent.chain(Some(source)).method.seen_from_child(),
            (Origin::Parent, None) => Key::Own,
            (Origin::Key(key), _) => key,
        };
        let is_forged = matches!(origin, Origin::Outsider(_)) && key != Key::Unencrypted;
        model.states[source] = State { key, is_forged };
        self.push(Action::Store(source));
    }

    /// Plans `tofu plan`. With a fault, the command runs again without it.
    fn read(&mut self, start: Start, fault: Option<ReadFault>) {
        let model = &self.model;
        // Under `exec`, `tofu` merges a stale block with `TF_ENCRYPTION`, with a result that the
        // manual does not specify.
        let start = match start {
            _ if model.has_stale_block() => Start::Plain,
            Start::Plain if model.block.is_none() => Start::Wrapper,
            _ => start,
        };
        // `tofu` is only certain to start keyhost for an encrypted state that it can read.
        let needs_key = |source: usize| {
            model.states[source].key != Key::Unencrypted
                && model.verdict(start, source) == Verdict::Read
        };
        if let Some(fault) = fault.filter(|_| model.sources().any(needs_key)) {
            let fault = match (start, fault) {
                (Start::Plain, ReadFault::AgentKilled) => ReadFault::ProviderKilled,
                (Start::Plain, ReadFault::AgentTerminated) => ReadFault::ProviderFails,
                _ => fault,
            };
            self.push(Action::Plan(start, Some(fault)));
        }
        self.push(Action::Plan(start, None));
    }

    fn regenerate(&mut self, fault: Option<WriteFault>) {
        if self.model.block.is_none() {
            return;
        }
        if fault.is_some() {
            self.push(Action::Regenerate(fault));
        }
        let was_stale = self.model.has_stale_block();
        self.model.block = Some(self.model.config);
        self.push(Action::Regenerate(None));
        if was_stale {
            self.push(Action::Status);
            self.read(Start::Plain, None);
        }
    }

    fn retire(&mut self, removes_fallbacks: bool) {
        if !self.model.has_team() {
            return;
        }
        let action = Action::Retire { removes_fallbacks };
        let edited = self.model.config.without_forgeable_fallbacks();
        if !removes_fallbacks || edited == self.model.config {
            return self.push(action);
        }
        self.model.config = edited;
        self.push(action.clone());
        self.push(Action::Status);
        // keyhost may have deleted a key provider that the block names, so `tofu` runs only after
        // the block has been regenerated.
        match self.model.block {
            Some(_) => {
                self.regenerate(None);
                self.push(action);
            }
            None => self.read(Start::InModule, None),
        }
    }

    fn remove_reader(&mut self, provider: usize) {
        if self.model.config.kind == Kind::Xor && self.model.shortened.is_none() {
            self.push(Action::Status);
            self.model.shortened = Some(provider);
            self.push(Action::Write(format!(
                "remove a reader from provider {provider} of `xor`"
            )));
            self.push(Action::Status);
        }
    }
}
