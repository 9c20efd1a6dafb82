//! Plans a `rekey`, and the commands that get past each of its refusals.

use super::{Action, Planner};
use crate::case::{Download, Selector};
use crate::files;
use crate::model::{Model, Refusal, StateId};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rekey {
    pub(crate) in_exec: bool,
    pub(crate) download: Download,
    /// Passes `--migrate-from parent`.
    pub(crate) migrates: bool,
    pub(crate) allows_new_readers: bool,
    /// Names this state alone, and passes its value of `var.env` with `--var`.
    pub(crate) only: Option<StateId>,
}

impl Rekey {
    /// The existing states that the command must find.
    pub(crate) fn covered(self, model: &Model) -> Vec<StateId> {
        self.only.map_or_else(|| model.covered(), |id| vec![id])
    }

    /// Why the command must leave a state as it is.
    pub(crate) fn refusal(self, model: &Model, id: StateId) -> Option<Refusal> {
        if model.has_parent_key(id) && !self.migrates {
            Some(Refusal::ParentKey)
        } else if model.has_unconfirmed_variable(id) && self.only.is_none() {
            Some(Refusal::UnconfirmedVariable)
        } else if model.gains_reader(id) && !self.allows_new_readers {
            Some(Refusal::NewReader)
        } else {
            None
        }
    }

    /// The states that the command must refuse. The command does not change them, so `model` may be
    /// the one before or after it.
    pub(crate) fn refused(self, model: &Model) -> Vec<(StateId, Refusal)> {
        let covered = self.covered(model).into_iter();
        covered
            .filter_map(|id| Some((id, self.refusal(model, id)?)))
            .collect()
    }

    /// The same command, with the options that these states need.
    fn confirmed_for(self, model: &Model, states: &[StateId]) -> Self {
        Self {
            migrates: states.iter().any(|id| model.has_parent_key(*id)),
            allows_new_readers: states.iter().any(|id| model.gains_reader(*id)),
            ..self
        }
    }
}

impl Planner {
    /// Starts without options, and follows the advice until no covered state is stale.
    pub(super) fn rekey(&mut self, in_exec: bool, download: Download) {
        if self.model.repository.uses_terragrunt() {
            self.download = download;
        }
        self.identify_all_dependencies();

        let plain = Rekey {
            in_exec,
            download: self.download,
            migrates: false,
            allows_new_readers: false,
            only: None,
        };

        self.push_rekey(plain);
        if self.model.stale().is_empty() {
            return;
        }

        // A unit that depends on a state with the parent's key may have been skipped.
        let was_blocked = (0..self.model.data.len()).any(|module| self.model.is_blocked(module));
        for id in self.model.stale() {
            if self.model.has_unconfirmed_variable(id) {
                self.confirm_variable(plain, id);
            }
        }

        let stale = self.model.stale();
        if was_blocked || !stale.is_empty() {
            self.push_rekey(plain.confirmed_for(&self.model, &stale));
        }
    }

    /// Rekeys the state alone if a command can single it out, and otherwise removes the variable.
    fn confirm_variable(&mut self, plain: Rekey, id: StateId) {
        let module = &self.model.repository.modules[id.module];
        let reads_blocked_unit = module
            .dependency
            .is_some_and(|unit| self.model.is_blocked(unit));
        if module.environments() == 1 && !reads_blocked_unit {
            return self.push_rekey(Rekey {
                in_exec: false,
                only: Some(id),
                ..plain.confirmed_for(&self.model, &[id])
            });
        }

        let zone = self.model.repository.zone_of(id.module);
        self.model.repository.configs[zone].selector = Selector::Literal;
        let path = files::config_path(zone);
        self.push(Action::Write(format!(
            "replace var.env with its value in {}",
            path.display()
        )));
    }

    fn push_rekey(&mut self, rekey: Rekey) {
        for id in rekey.covered(&self.model) {
            if rekey.refusal(&self.model, id).is_none() {
                self.model.write(id, self.model.states[&id].revision);
            }
        }
        self.push(Action::Rekey(rekey));
    }
}
