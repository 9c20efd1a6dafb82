//! The suite for a team key's list of states. Its locations are ones that no search can find.
//!
//! Developers write states from their own clones, with backend settings that only their commands
//! have, and push the list to the default branch, to another branch, or not at all. The operator
//! removes Bob in a fresh clone, and declares more and more of the locations. The suite checks that:
//!
//! 12. If `status --check --without bob` passes, Bob decrypts no state whose line has been pushed.
//! 13. `team retire` succeeds only if that is so.
//! 14. Both succeed once every such location is merged, declared and rekeyed.

mod world;

use proptest::collection::vec;
use proptest::prelude::any;
use proptest::sample::select;
use proptest::strategy::{BoxedStrategy, Strategy};

use crate::runner::{Situations, Suite};

pub(crate) const HIDDEN: &str = "a pushed location is declared only after the first check";
pub(crate) const UNMERGED: &str = "only an unmerged branch has a line";
const UNPUSHED: &str = "a line is never pushed";

const MODULES: [&str; 2] = ["app", "net"];

pub(crate) const LISTED: Suite<Vec<State>, Action, Action> = Suite {
    name: "listed",
    cases,
    plan: |states| plan(states),
    action: |action| action,
    situations,
    perform: world::run,
    describe: |_| vec![format!("the modules {MODULES:?}, with complete backends")],
};

/// How a command selects a location other than the one in the module's `backend` block.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Selector {
    Option,
    Variable,
    /// A backend file outside the repository.
    File,
    /// `-backend-config` with a data directory that is deleted afterwards.
    DataDirectory,
    /// `-state` with a path outside the repository.
    StateOption,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Push {
    DefaultBranch,
    OwnBranch,
    Never,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct State {
    module: &'static str,
    selector: Selector,
    push: Push,
    /// Whether the operator knows of the location from the start.
    is_known: bool,
}

/// States are numbered by their position in the case.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Action {
    Create,
    Write(usize, State),
    RemoveBob,
    /// Merges the state's branch, if it has one, and declares its location.
    Declare(usize, State),
    /// Runs `rekey`, `team retire` and `status --check --without bob`.
    Offboard {
        must_pass: bool,
    },
}

fn cases() -> BoxedStrategy<Vec<State>> {
    use Selector::{DataDirectory, File, Option, StateOption, Variable};

    let selector = select(&[Option, Variable, File, DataDirectory, StateOption][..]);
    let push = select(&[Push::DefaultBranch, Push::OwnBranch, Push::Never][..]);
    let state = (select(&MODULES[..]), selector, push, any::<bool>()).prop_map(
        |(module, selector, push, is_known)| State {
            module,
            selector,
            push,
            is_known,
        },
    );
    vec(state, 1..4).boxed()
}

fn plan(states: &[State]) -> Vec<Action> {
    let numbered = || states.iter().copied().enumerate();
    let mut actions = vec![Action::Create];
    actions.extend(numbered().map(|(number, state)| Action::Write(number, state)));
    actions.push(Action::RemoveBob);

    let (known, hidden): (Vec<_>, Vec<_>) = numbered()
        .filter(|(_, state)| state.push != Push::Never)
        .partition(|(_, state)| state.is_known);
    for (number, state) in known {
        actions.push(Action::Declare(number, state));
    }
    for (number, state) in hidden {
        actions.push(Action::Offboard { must_pass: false });
        actions.push(Action::Declare(number, state));
    }
    actions.push(Action::Offboard { must_pass: true });
    actions
}

fn situations(actions: &[Action]) -> Situations {
    let mut found = Situations::new();
    for action in actions {
        if let Action::Write(_, state) = action {
            found.extend(match (state.push, state.is_known) {
                (Push::Never, _) => Some(UNPUSHED),
                (_, true) => None,
                (Push::DefaultBranch, false) => Some(HIDDEN),
                (Push::OwnBranch, false) => Some(UNMERGED),
            });
        }
    }
    found
}
