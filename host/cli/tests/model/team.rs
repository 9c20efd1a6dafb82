//! The suite for repositories with team keys. Each has several checkouts that share one backend.
//!
//! People change the key file, apply, merge and work in stale checkouts, and attackers plant forged
//! states in the backend. Besides the four [rules](crate::rules) and invariants 1 to 3 in
//! `main.rs`, the suite checks that:
//!
//! 4. A state of a newer, forked or retired generation is refused, and its bytes are unchanged.
//! 5. Once a state has been written after a removal, the removed person never reads it again.
//! 6. A planted state is refused and fails `status --check`. The exception is a former member's
//!    forgery before `retire`, which only fails `status --check`. That check fails for as long as
//!    such a forgery is possible.
//! 7. `retire` succeeds if and only if every state of its key file is on the current generation
//!    and lists no member who is missing from that file, and each of its modules has a state.
//! 8. A merged key file has the secrets, removals and retirements of both sides, and accepts no
//!    generation that the holder of a retired removal may know.
//! 9. A state that `retire` has missed, because its line was deleted, is refused.
//!    `rekey --allow-retired` recovers it, and no other.
//! 10. `status --check --without` fails if the person can decrypt a state, or forge one that a key
//!     file accepts. Otherwise it passes, unless a state is missing or does not match, or the key
//!     files leave [a doubt](model::Model::is_in_doubt).
//! 11. The steps that it prints succeed as a shell script, and make it pass.
//!
//! It also checks invariant 15 of [`crate::listed`] for an old branch: the command in its refusal
//! brings in the default branch's key file, keeps the checkout's own changes, and lets it write.
//!
//! Each passphrase of the provider member counts as a person, so replacing one is a removal.

pub(crate) mod case;
pub(crate) mod commands;
mod coverage;
pub(crate) mod envelope;
pub(crate) mod files;
mod generate;
mod key_file;
mod model;
pub(crate) mod oracle;
mod plan;
mod refusal;
mod seeds;
mod world;

use proptest::strategy::Strategy;

use self::case::Case;
use self::plan::{Action, Stage};
use crate::runner::Suite;

pub(crate) const TEAM: Suite<Case, Stage, Action> = Suite {
    name: "team",
    cases: || generate::case().boxed(),
    plan: |case| plan::plan(case, true),
    action: |stage| &stage.action,
    situations: coverage::situations,
    perform: world::run,
    describe,
};

/// Leaves out invariants 10 and 11, which are slow to check. Most fixed seeds use it.
const QUICK_TEAM: Suite<Case, Stage, Action> = Suite {
    plan: |case| plan::plan(case, false),
    ..TEAM
};

/// The same steps, for a checkout that lags behind the remote's default branch. No other suite of
/// team keys has such a branch. A checkout that has not fetched it may still write a state that
/// has its generation.
pub(crate) const BRANCHES: Suite<Case, Stage, Action> = Suite {
    name: "branch",
    cases: || generate::case_with_default_branch().boxed(),
    ..QUICK_TEAM
};

fn describe(stages: &[Stage]) -> Vec<String> {
    let repository = &stages[0].model.repository;
    let mut lines = vec![format!(
        "{:?}, {} checkouts, single branch: {}",
        repository.layout, repository.checkouts, repository.is_single_branch
    )];
    for (index, module) in repository.modules.iter().enumerate() {
        lines.push(format!(
            "{}: {:?}",
            repository.directory(index),
            module.kind
        ));
    }
    lines
}
