//! Says where keyhost must refuse a caller, and where it may. Every other caller has to work.

use super::case::{Caller, Key, Repository, Route, Start, Tree};
use super::refusal::Refusal;
use crate::case::ROOT;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Outcome {
    /// A command that fails must state one of these.
    pub(crate) causes: Vec<Refusal>,
    pub(crate) must_fail: bool,
}

impl Outcome {
    pub(crate) fn require(&mut self, cause: Refusal) {
        self.causes.push(cause);
        self.must_fail = true;
    }
}

/// The outcome of a command that writes a state of `module`.
pub(crate) fn outcome(repository: &Repository, module: usize, caller: &Caller) -> Outcome {
    let mut outcome = Outcome::default();
    if caller.route == Route::Named {
        return outcome;
    }
    let (zone, (start, _)) = (
        repository.modules[module].zone,
        repository.start(module, caller.start),
    );
    let (own, starting) = (repository.nearest(zone).0, repository.nearest(start).0);
    // With `-chdir`, the lookup begins at the module, so the starting directory needs no key.
    let needs_start = caller.route != Route::Direct;
    let is_omitted_above = |zone: usize| {
        let omitted = caller.omitted;
        !repository.is_own_repository(zone) && (omitted == Some(ROOT) || omitted == Some(zone))
    };
    if repository.is_cut_off(zone) {
        outcome.require(Refusal::Boundary);
    } else if caller.omitted == Some(own) {
        outcome.require(Refusal::Sparse);
    }
    // Without Git, the lookup reaches only the directories in and below a starting configuration.
    // They have to include the one that declares the module's locations.
    let declared_in = repository.modules[module].declared_in;
    let is_reached = matches!(caller.start, Start::Zone(_))
        && start == starting
        && (start == ROOT || start == zone && declared_in != Some(ROOT));
    let lacks_git = repository.tree == Tree::WithoutGit;
    let is_lost = repository.is_cut_off(start) && (needs_start || repository.is_cut_off(zone));
    let leaves_repository =
        repository.is_own_repository(start) && zone != start || lacks_git && !is_reached;
    let needs_variable =
        repository.nearest(zone).1.key == Key::Variable && !caller.sources.is_empty();
    let allowed = [
        (
            Refusal::OutsideAgent,
            caller.route == Route::Nested && leaves_repository && needs_variable,
        ),
        (
            Refusal::Sparse,
            is_omitted_above(zone) || needs_start && is_omitted_above(start),
        ),
        (Refusal::Boundary, is_lost),
        (Refusal::WithoutGit, lacks_git && !is_reached),
        (
            Refusal::NoConfiguration,
            is_lost
                || lacks_git && !is_reached
                || repository.is_cut_off(zone)
                    && (caller.route == Route::Nested || caller.omitted == Some(starting)),
        ),
        (
            Refusal::Exported,
            caller.route == Route::Exported && (own != starting || repository.is_cut_off(zone)),
        ),
    ];
    let allowed = allowed.into_iter().filter(|(_, holds)| *holds);
    outcome.causes.extend(allowed.map(|(cause, _)| cause));
    outcome.causes.dedup();
    outcome
}

/// A caller with the same variables that has to work for any command.
pub(crate) fn reliable(repository: &Repository, module: usize, caller: &Caller) -> Caller {
    let is_cut_off = repository.is_cut_off(repository.modules[module].zone);
    Caller {
        route: if is_cut_off {
            Route::Named
        } else {
            Route::Direct
        },
        start: Start::Zone(ROOT),
        sources: caller.sources.clone(),
        ..Caller::default()
    }
}
