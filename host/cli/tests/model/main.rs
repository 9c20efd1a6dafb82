//! A model-based test of who can read each state.
//!
//! A seed generates a repository and a sequence of steps, which run with the real `tofu` and
//! Terragrunt. After each step, the test decrypts the states without keyhost and checks that:
//!
//! 1. The readers of a state do not depend on how `tofu` was started.
//! 2. If `status --check` passes, every listed state has exactly the configured readers, and every
//!    other module is accounted for. `rekey` covers the same states.
//! 3. No command that succeeds leaves a state unreadable for its configuration or committed block.
//!
//! A command may fail only where the model expects a refusal, and must then state the expected
//! cause. [`age`] varies the layout of the repository, [`team`] adds checkouts, team keys and
//! further invariants, [`sources`] covers remote states and committed blocks, and [`callers`] the
//! ways of starting `tofu`.
//!
//! [`rewrite`] has no seeds. It injects faults into `rekey` and into the conversion to a team key.
//!
//! | Variable | Effect |
//! |---|---|
//! | `KEYHOST_SEQUENCES` | The number of seeds that each `generated_*` test runs, on all cores |
//! | `KEYHOST_FIRST_SEED` | The first of those seeds (default 0) |
//! | `KEYHOST_SHRINK_RUNS` | The most sequences to run while shrinking a failure |
//! | `KEYHOST_PROGRAM` | The keyhost program to test |

mod age;
mod callers;
mod case;
mod commands;
mod coverage;
mod describe;
mod failure;
mod files;
mod generate;
mod identities;
mod model;
mod plan;
mod refusal;
mod rewrite;
mod runner;
mod sandbox;
mod sources;
mod team;
mod transcript;
mod world;

use keyhost_secrets::threads::cores;

use crate::age::Age;
use crate::callers::Callers;
use crate::runner::Suite;
use crate::sources::Sources;
use crate::team::Team;

/// Runs each seed, after checking that its case still covers the situation that it was chosen for.
fn run_fixed<S: Suite>(seeds: &[(u64, &str)]) {
    for (seed, situation) in seeds {
        let reaches = |seed: &u64| runner::situations::<S>(*seed).contains(situation);
        assert!(
            reaches(seed),
            "seed {seed} no longer reaches \"{situation}\"\nhelp: use one of {:?}",
            (0..1000).filter(reaches).take(5).collect::<Vec<_>>()
        );
    }
    let mut seeds: Vec<_> = seeds.iter().map(|(seed, _)| *seed).collect();
    seeds.dedup();
    runner::run::<S>(&seeds, 1);
}

fn run_generated<S: Suite>() {
    let count = runner::setting("KEYHOST_SEQUENCES").unwrap_or(1);
    let first = runner::setting("KEYHOST_FIRST_SEED").unwrap_or(0);
    let seeds: Vec<_> = (first..first + count).collect();
    runner::run::<S>(&seeds, cores());
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_age_sequences_satisfy_the_invariants() {
    run_generated::<Age>();
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_team_sequences_satisfy_the_invariants() {
    run_generated::<Team>();
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_fault_during_rekey_never_loses_a_state() {
    rewrite::run(&rewrite::REKEYS);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_conversion_can_be_completed_after_a_fault() {
    rewrite::run(&rewrite::CONVERSION);
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_sources_sequences_satisfy_the_invariants() {
    run_generated::<Sources>();
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_callers_sequences_satisfy_the_invariants() {
    run_generated::<Callers>();
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn the_download_directory_does_not_change_the_readers() {
    run_fixed::<Age>(&[
        (2, coverage::DOWNLOAD_DECOY),
        (12, coverage::DOWNLOAD_NESTED),
        (17, coverage::DOWNLOAD_DEPENDENCY),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn exec_never_drops_its_variables_when_the_configuration_is_edited() {
    run_fixed::<Age>(&[
        (4, coverage::TOUCH_WITH_INPUT),
        (7, coverage::CHANGE_REFUSED),
        (9, coverage::TOUCH_WITH_INPUT),
        (615, coverage::CHANGE_PARENT_KEY),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn status_and_rekey_account_for_every_module() {
    run_fixed::<Age>(&[
        (6, coverage::UNKNOWN_BESIDE_UNIT),
        (6, coverage::CLONED_STACK),
        (11, coverage::REKEY_DECLARED),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn committed_encryption_blocks_and_workspaces_give_states_the_configured_readers() {
    run_fixed::<Age>(&[
        (8, coverage::PLAIN),
        (8, coverage::REKEY_BLOCK),
        (8, coverage::WORKSPACE_READERS),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn states_move_to_a_new_nested_configuration() {
    run_fixed::<Age>(&[
        (24, coverage::REKEY_PARENT_KEY),
        (38, coverage::PARENT_KEY_REFUSED),
        (38, coverage::MIGRATION),
    ]);
}
