//! Plans a retirement that misses some states, and their recovery.

use super::{Action, Planner, operator};
use crate::team::case::{Apply, Change};
use crate::team::refusal::Refusal;

impl Planner {
    /// Deletes every module but one, starting with `module`, so that `rekey` has something to do.
    pub(super) fn miss(&mut self, checkout: usize, module: usize, change: Change, apply: Apply) {
        let actor = operator(checkout);
        let modules = &self.model.repository.modules;
        let team = modules[module].team;
        let count = modules.len();
        let deleted = Vec::from_iter((module..module + count - 1).map(|it| it % count));
        self.change(actor, team, change);
        self.model.deleted.extend(&deleted);
        self.rekey(actor);
        self.retire(actor, team);
        self.model.deleted.clear();
        self.status(checkout);
        for module in deleted {
            self.apply(actor, module, apply);
            self.recover(checkout, module);
            self.apply(actor, module, apply);
        }
    }

    fn recover(&mut self, checkout: usize, module: usize) {
        let model = &mut self.model;
        let mut refusal = None;
        for (id, state) in model.states.clone() {
            match model.problem(checkout, id) {
                _ if id.module != module => {}
                None | Some(Refusal::Earlier | Refusal::Retired) => {
                    model.write(checkout, id, state.revision);
                }
                reason => refusal = reason,
            }
        }
        self.push(operator(checkout), Action::Recover(module), refusal);
    }
}
