//! The seeds that every test run includes.

use super::{SOURCES, coverage};

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_named_entry_applies_only_to_its_data_source() {
    SOURCES.run_fixed(&[(587, coverage::OTHER_ENTRY), (587, coverage::FORGED_TEAM)]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_wrapper_uses_the_named_entries_of_the_nested_configuration() {
    SOURCES.run_fixed(&[
        (116, coverage::NESTED_ENTRY),
        (116, coverage::OTHER_ENTRY_WRAPPED),
        (116, coverage::PROVIDER_FAILS),
        (116, coverage::AGENT_TERMINATED),
        (907, coverage::ROOT_ENTRY),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_wrapper_does_not_let_a_team_read_unencrypted_states() {
    SOURCES.run_fixed(&[
        (1170, coverage::WEAK_WRAPPER),
        (1170, coverage::UNENCRYPTED),
        (1170, coverage::PROVIDER_KILLED),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn status_and_retire_fail_until_a_weaker_block_is_regenerated() {
    SOURCES.run_fixed(&[
        (112, coverage::RETIRE_BLOCK),
        (112, coverage::PRINT_KILLED),
        (1335, coverage::STATUS_BLOCK),
        (1335, coverage::STALE_BLOCK),
        (1335, coverage::BLOCK_REFUSES),
        (1335, coverage::OTHER_TEAM),
        (1335, coverage::PRINT_FAILS),
        (28, coverage::RETIRE_BLOCK),
        (29, coverage::STALE_BLOCK),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_generated_block_reads_the_states_of_other_modules() {
    SOURCES.run_fixed(&[
        (17, coverage::BLOCK_OTHER_NAME),
        (6, coverage::BLOCK_OTHER_TEAM),
        (186, coverage::BLOCK_SAME_NAME),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn status_reports_a_reader_who_left_only_one_provider() {
    SOURCES.run_fixed(&[
        (645, coverage::XOR_READER),
        (645, coverage::PARENT_KEY),
        (645, coverage::AGENT_KILLED),
    ]);
}
