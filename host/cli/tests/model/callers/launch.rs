//! One `tofu` command, and its effect on the model.

use super::case::Caller;
use super::model::{DEFAULT, Model, State, StateId};
use super::rules::Outcome;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Launch {
    /// The state that the command works on.
    pub(crate) state: StateId,
    pub(crate) verb: Verb,
    /// The value of the `revision` output in an applied or imported state.
    pub(crate) revision: usize,
    pub(crate) caller: Caller,
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Verb {
    Apply,
    SavePlan,
    ApplyPlan,
    Output,
    /// Reads the outputs, while this state stands in for the module's own.
    OutputOf(StateId),
    Push,
    Forget,
    Init,
    /// Copies this state to the location that it initializes.
    Migrate(StateId),
    NewWorkspace,
    SelectWorkspace,
    DeleteWorkspace,
}

impl Launch {
    /// Records the effect of the command, if it succeeds.
    pub(crate) fn record(&self, model: &mut Model) {
        let (id, verb) = (self.state, self.verb);
        let readers = model.configured_readers(id, &self.caller.sources);
        let contents = match verb {
            Verb::Apply | Verb::ApplyPlan => Some((self.revision, true)),
            Verb::Push | Verb::NewWorkspace => Some((self.revision, false)),
            Verb::Forget => Some((model.states[&id].revision, false)),
            Verb::Migrate(source) => {
                let source = &model.states[&source];
                Some((source.revision, source.has_resource))
            }
            _ => None,
        };
        if let Some((revision, has_resource)) = contents {
            let state = State {
                readers,
                revision,
                has_resource,
            };
            model.states.insert(id, state);
        }
        if let Verb::Init | Verb::Migrate(_) | Verb::NewWorkspace | Verb::SelectWorkspace = verb {
            model.selected[id.module] = id.place;
        }
        if verb == Verb::DeleteWorkspace {
            model.states.remove(&id);
            model.workspaces.remove(&id);
        } else if id.place != DEFAULT && !model.repository.modules[id.module].has_locations() {
            model.workspaces.insert(id);
        }
    }
}
