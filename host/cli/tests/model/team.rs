//! The suite for repositories with team keys. Each has several checkouts that share one backend.
//!
//! People change the key file, apply, merge and work in stale checkouts, and attackers plant forged
//! states in the backend. Besides invariants 1 to 3 in `main.rs`, the suite checks that:
//!
//! 4. A state of a newer, forked or retired generation is refused, and its bytes are unchanged.
//! 5. Once a state has been written after a removal, the removed person never reads it again.
//! 6. A planted state is refused and fails `status --check`. The exception is a former member's
//!    forgery before `retire`, which only fails `status --check`.
//! 7. `retire` succeeds if and only if every state of its key file is on the current generation
//!    and lists no member who is missing from that file, and each of its modules has a state.
//! 8. A merged key file has the secrets, removals and retirements of both sides, and accepts no
//!    generation that the holder of a retired removal may know.
//! 9. A state that `retire` has missed is refused. `rekey --allow-retired` recovers it, and no other.
//! 10. `status --check --without` fails if the person can decrypt a state, or forge one that a key
//!     file accepts. Otherwise it passes, unless a state is absent or does not match, or the key
//!     files leave [a doubt](model::Model::is_in_doubt).
//! 11. The steps that it prints succeed as a shell script, and make it pass.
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
use crate::failure::Counterexample;
use crate::runner::{Situations, Suite};

/// Invariants 10 and 11 are slow to check, so most fixed seeds turn off `CHECKS_ACCESS`.
pub(crate) struct Team<const CHECKS_ACCESS: bool = true>;

impl<const CHECKS_ACCESS: bool> Suite for Team<CHECKS_ACCESS> {
    const NAME: &str = "team";
    type Case = Case;
    type Stage = Stage;
    type Action = Action;

    fn cases() -> impl Strategy<Value = Case> {
        generate::case()
    }

    fn plan(case: &Case) -> Vec<Stage> {
        plan::plan(case, CHECKS_ACCESS)
    }

    fn action(stage: &Stage) -> &Action {
        &stage.action
    }

    fn situations(stages: &[Stage]) -> Situations {
        coverage::situations(stages)
    }

    fn run(stages: &[Stage]) -> Result<(), Counterexample<Stage>> {
        world::run(stages)
    }

    fn describe(stages: &[Stage]) -> Vec<String> {
        let repository = &stages[0].model.repository;
        let mut lines = vec![format!(
            "{:?}, {} checkouts",
            repository.layout, repository.checkouts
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
}
