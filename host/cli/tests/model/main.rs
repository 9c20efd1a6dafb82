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
//! | `KEYHOST_SEQUENCES` | Runs this many seeds per suite on all cores instead of the fixed ones |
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
    if runner::setting("KEYHOST_SEQUENCES").is_some() {
        return;
    }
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
    let Some(count) = runner::setting("KEYHOST_SEQUENCES") else {
        return;
    };
    let first = runner::setting("KEYHOST_FIRST_SEED").unwrap_or(0);
    let seeds: Vec<_> = (first..first + count).collect();
    runner::run::<S>(&seeds, cores());
}

#[test]
fn generated_age_sequences_satisfy_the_invariants() {
    run_generated::<Age>();
}

#[test]
fn generated_team_sequences_satisfy_the_invariants() {
    run_generated::<Team>();
}

#[test]
fn a_fault_during_rekey_never_loses_a_state() {
    rewrite::run(&rewrite::REKEYS);
}

#[test]
fn a_conversion_can_be_completed_after_a_fault() {
    rewrite::run(&rewrite::CONVERSION);
}

#[test]
fn generated_sources_sequences_satisfy_the_invariants() {
    run_generated::<Sources>();
}

#[test]
fn generated_callers_sequences_satisfy_the_invariants() {
    run_generated::<Callers>();
}

#[test]
fn the_download_directory_does_not_change_the_readers() {
    run_fixed::<Age>(&[
        (2, coverage::DOWNLOAD_DECOY),
        (12, coverage::DOWNLOAD_NESTED),
        (17, coverage::DOWNLOAD_DEPENDENCY),
    ]);
}

#[test]
fn exec_never_drops_its_variables_when_the_configuration_is_edited() {
    run_fixed::<Age>(&[
        (4, coverage::TOUCH_WITH_INPUT),
        (7, coverage::CHANGE_REFUSED),
        (9, coverage::TOUCH_WITH_INPUT),
        (615, coverage::CHANGE_PARENT_KEY),
    ]);
}

#[test]
fn status_and_rekey_account_for_every_module() {
    run_fixed::<Age>(&[
        (6, coverage::UNKNOWN_BESIDE_UNIT),
        (6, coverage::CLONED_STACK),
        (11, coverage::REKEY_DECLARED),
    ]);
}

#[test]
fn committed_encryption_blocks_and_workspaces_give_states_the_configured_readers() {
    run_fixed::<Age>(&[
        (8, coverage::PLAIN),
        (8, coverage::REKEY_BLOCK),
        (8, coverage::WORKSPACE_READERS),
    ]);
}

#[test]
fn states_move_to_a_new_nested_configuration() {
    run_fixed::<Age>(&[
        (24, coverage::REKEY_PARENT_KEY),
        (38, coverage::PARENT_KEY_REFUSED),
        (38, coverage::MIGRATION),
    ]);
}

#[test]
fn a_member_stays_removed_despite_stale_checkouts_and_forgeries() {
    run_fixed::<Team>(&[
        (233, team::coverage::NEWER_AFTER_REMOVAL),
        (233, team::coverage::RETIRE),
        (233, team::coverage::FORMER_RETIRED),
        (233, team::coverage::OWN_TEAM),
        (233, team::coverage::SWAPPED_RECOVERY),
        (233, team::coverage::REKEY_RECOVERY),
        (233, team::coverage::UPDATE_DURING_EXEC),
    ]);
}

#[test]
fn a_merge_keeps_retirements_of_a_nested_team() {
    run_fixed::<Team>(&[
        (467, team::coverage::FORKED),
        (467, team::coverage::MERGE_RETIREMENT),
        (467, team::coverage::NOT_MEMBER),
        (467, team::coverage::TEAM_PARENT),
        (467, team::coverage::UNIT),
        (467, team::coverage::VERIFY_REFUSED),
    ]);
}

#[test]
fn a_merge_keeps_the_states_of_both_sides() {
    run_fixed::<Team>(&[
        (940, team::coverage::MERGE_STATES),
        (940, team::coverage::STALE_CREATION),
        (940, team::coverage::BLOCK),
        (940, team::coverage::BLOCK_REFUSED),
        (940, team::coverage::PLAINTEXT),
        (940, team::coverage::PUBLIC_KEYS),
    ]);
}

#[test]
fn a_merge_keeps_the_removals_of_both_sides() {
    run_fixed::<Team>(&[
        (676, team::coverage::MERGE_REMOVALS),
        (676, team::coverage::STALE_REKEY),
        (676, team::coverage::RETIRE_EARLIER),
        (676, team::coverage::FORMER_ACCEPTED),
        (676, team::coverage::AGE_PARENT),
    ]);
}

#[test]
fn plans_of_earlier_generations_and_copied_metadata_are_refused() {
    run_fixed::<Team>(&[
        (961, team::coverage::OLD_PLAN),
        (961, team::coverage::COPIED_METADATA),
        (961, team::coverage::WORKSPACE),
    ]);
}

#[test]
fn a_reader_added_only_in_another_checkout_is_reported() {
    run_fixed::<Team>(&[
        (626, team::coverage::UNLISTED_READER),
        (626, team::coverage::RETIRE_UNLISTED),
        (195, team::coverage::REKEY_UNLISTED),
    ]);
}
