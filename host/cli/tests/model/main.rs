//! A model-based test of who can read each state.
//!
//! A seed generates a repository and a sequence of steps, which run with the real `tofu` and
//! Terragrunt. After each step, the test decrypts the states without keyhost. It checks the four
//! [`rules`], and these invariants:
//!
//! 1. The readers of a state do not depend on how `tofu` was started.
//! 2. If `status --check` passes, every listed state has exactly the configured readers, and every
//!    other module is accounted for. `rekey` covers the same states.
//! 3. No command that succeeds leaves a state unreadable for its configuration or committed block.
//!
//! A command may fail only where the model expects a refusal, and must then state the expected
//! cause. [`age`] varies the layout of the repository, [`team`] adds checkouts, team keys and
//! further invariants, [`listed`] has locations that no search can find, [`jobs`] has CI jobs with
//! outdated checkouts and passphrases, and [`sources`] covers remote states and committed blocks.
//!
//! [`rewrite`] has no seeds. It injects faults into `rekey` and into the conversion to a team key.
//!
//! | Variable | Effect |
//! |---|---|
//! | `KEYHOST_SEQUENCES` | The number of seeds that each `generated_*` test runs, on all cores |
//! | `KEYHOST_FIRST_SEED` | The first of those seeds (default 0) |
//! | `KEYHOST_SHRINK_RUNS` | The most sequences to run while shrinking a failure |
//! | `KEYHOST_PROGRAM` | The keyhost program to test |

mod advice;
mod age;
mod case;
mod commands;
mod coverage;
mod describe;
mod failure;
mod files;
mod generate;
mod identities;
mod jobs;
mod listed;
mod model;
mod plan;
mod refusal;
mod rewrite;
mod rules;
mod runner;
mod sandbox;
mod sources;
mod team;
mod transcript;
mod world;

use crate::age::{AGE, BACKENDS};
use crate::jobs::JOBS;
use crate::listed::LISTED;
use crate::rules::Rule;
use crate::sources::SOURCES;
use crate::team::{BRANCHES, TEAM};

#[test]
fn the_generated_sequences_need_each_rule() {
    use Rule::{CurrentCheckout, OnlyRekey, OwnMethods, SureOfKey};

    AGE.assert_reaches(&[OwnMethods, OnlyRekey, SureOfKey, CurrentCheckout]);
    BACKENDS.assert_reaches(&[OwnMethods, OnlyRekey, SureOfKey]);
    TEAM.assert_reaches(&[OwnMethods]);
    BRANCHES.assert_reaches(&[OnlyRekey, CurrentCheckout]);
    JOBS.assert_reaches(&[SureOfKey, CurrentCheckout]);
    SOURCES.assert_reaches(&[OwnMethods]);
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_age_sequences_satisfy_the_invariants() {
    AGE.run_generated();
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_backend_sequences_satisfy_the_invariants() {
    BACKENDS.run_generated();
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_team_sequences_satisfy_the_invariants() {
    TEAM.run_generated();
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_branch_sequences_satisfy_the_invariants() {
    BRANCHES.run_generated();
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_listed_sequences_satisfy_the_invariants() {
    LISTED.run_generated();
}

#[test]
#[ignore = "takes hours: `make sequences`"]
fn generated_job_sequences_satisfy_the_invariants() {
    JOBS.run_generated();
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_job_gives_a_new_state_only_the_present_key() {
    JOBS.run_fixed(&[
        (32, jobs::REUSED_RUNNER),
        (32, jobs::OTHER_NAME),
        (32, jobs::REVERTED),
        (6, jobs::OLD_PASSPHRASE),
        (6, jobs::OLD_CHECK),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn the_access_check_reaches_every_pushed_line() {
    LISTED.run_fixed(&[
        (220, listed::HIDDEN),
        (220, listed::UNMERGED),
        (220, listed::PULL_REQUEST),
        (220, listed::SINGLE_BRANCH),
        (220, listed::MISSING_LINES),
        (220, listed::ADVISED_INIT),
        (220, listed::ADVISED_LINE),
        (220, listed::OFFLINE_JOB),
        (11, listed::UNDEPLOYED),
        (11, listed::ANY_LOCATION),
        (11, listed::ANY_MODULE),
    ]);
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
    SOURCES.run_generated();
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn the_download_directory_does_not_change_the_readers() {
    AGE.run_fixed(&[
        (2, coverage::DOWNLOAD_DECOY),
        (12, coverage::DOWNLOAD_NESTED),
        (17, coverage::DOWNLOAD_DEPENDENCY),
        (17, coverage::UNKNOWN_DEPENDENCY),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn exec_never_drops_its_variables_when_the_configuration_is_edited() {
    AGE.run_fixed(&[
        (4, coverage::TOUCH_WITH_INPUT),
        (7, coverage::CHANGE_REFUSED),
        (9, coverage::TOUCH_WITH_INPUT),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn status_and_rekey_account_for_every_module() {
    AGE.run_fixed(&[
        (6, coverage::UNKNOWN_BESIDE_UNIT),
        (6, coverage::CLONED_STACK),
        (11, coverage::REKEY_DECLARED),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn status_and_rekey_name_each_backend_that_can_hide_a_state() {
    BACKENDS.run_fixed(&[
        (0, coverage::BY_WORKSPACE),
        (0, coverage::WILDCARD),
        (6, coverage::OWN_LOCATION),
        (6, coverage::DECLARED_BY_WORKSPACE),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn committed_encryption_blocks_and_workspaces_give_states_the_configured_readers() {
    AGE.run_fixed(&[
        (8, coverage::PLAIN),
        (8, coverage::REKEY_BLOCK),
        (8, coverage::WORKSPACE_READERS),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn states_move_to_a_new_nested_configuration() {
    AGE.run_fixed(&[
        (24, coverage::REKEY_PARENT_KEY),
        (38, coverage::PARENT_KEY_REFUSED),
        (38, coverage::MIGRATION),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn only_a_confirmed_rekey_changes_the_readers() {
    AGE.run_fixed(&[
        (15, coverage::READER_CHANGE_WITHOUT_AGENT),
        (171, coverage::NEW_READER),
        (171, coverage::READER_CHANGE),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_key_in_doubt_is_refused_until_the_advice_is_followed() {
    AGE.run_fixed(&[
        (180, coverage::OLD_BRANCH),
        (180, coverage::PASSED_OVER),
        (180, coverage::SINGLE_STATE),
    ]);
}
