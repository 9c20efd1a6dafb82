//! The seeds that every test run includes.

use super::{BRANCHES, QUICK_TEAM, TEAM, coverage};

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_member_stays_removed_despite_stale_checkouts_and_forgeries() {
    QUICK_TEAM.run_fixed(&[
        (1243, coverage::NEWER_AFTER_REMOVAL),
        (1243, coverage::RETIRE),
        (1243, coverage::FORMER_RETIRED),
        (1243, coverage::OWN_TEAM),
        (1243, coverage::UPDATE_DURING_EXEC),
        (1954, coverage::SWAPPED_RECOVERY),
        (1954, coverage::REKEY_RECOVERY),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_merge_keeps_retirements_of_a_nested_team() {
    QUICK_TEAM.run_fixed(&[
        (654, coverage::FORKED),
        (38, coverage::merge::RETIREMENT),
        (654, coverage::NOT_MEMBER),
        (2744, coverage::TEAM_PARENT),
        (2744, coverage::UNIT),
        (2744, coverage::VERIFY_REFUSED),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_merge_keeps_the_states_of_both_sides() {
    QUICK_TEAM.run_fixed(&[
        (1093, coverage::merge::STATES),
        (1093, coverage::BLOCK),
        (1093, coverage::BLOCK_REFUSED),
        (2888, coverage::STALE_CREATION),
        (2888, coverage::PLAINTEXT),
        (2888, coverage::PUBLIC_KEYS),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_merge_keeps_the_removals_of_both_sides() {
    QUICK_TEAM.run_fixed(&[
        (2847, coverage::merge::REMOVALS),
        (2847, coverage::STALE_REKEY),
        (2847, coverage::RETIRE_EARLIER),
        (2847, coverage::FORMER_ACCEPTED),
        (2847, coverage::AGE_PARENT),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn plans_of_earlier_generations_and_copied_metadata_are_refused() {
    QUICK_TEAM.run_fixed(&[
        (2762, coverage::OLD_PLAN),
        (2762, coverage::COPIED_METADATA),
        (2762, coverage::WORKSPACE),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_reader_added_only_in_another_checkout_is_reported() {
    QUICK_TEAM.run_fixed(&[
        (224, coverage::UNLISTED_READER),
        (224, coverage::RETIRE_UNLISTED),
        (224, coverage::REKEY_UNLISTED),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_merge_never_brings_back_a_replaced_passphrase() {
    QUICK_TEAM.run_fixed(&[
        (1709, coverage::merge::STALE_REFUSED),
        (1709, coverage::merge::KNOWN_TO_PASSPHRASE),
        (1709, coverage::PASSPHRASE),
        (2087, coverage::merge::SAME_GENERATION),
        (2087, coverage::merge::UNDECIDED),
        (2087, coverage::merge::STALE_ACCEPTED),
        (2087, coverage::OLD_PASSPHRASE),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn an_old_branch_does_not_undo_a_retired_removal() {
    QUICK_TEAM.run_fixed(&[(122, coverage::merge::KNOWN_TO_MEMBER)]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_missed_state_is_refused_until_it_is_recovered() {
    QUICK_TEAM.run_fixed(&[
        (2520, coverage::MISSED),
        (2520, coverage::RETIRED),
        (2520, coverage::RECOVERED),
        (2520, coverage::RECOVERED_ALONE),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn the_access_check_agrees_with_the_oracle_and_its_steps_make_it_pass() {
    TEAM.run_fixed(&[
        (1432, coverage::access::PASSES),
        (1432, coverage::access::ONE_FILE),
        (1432, coverage::access::OTHER_BRANCH),
        (1432, coverage::access::STEPS_TWO_FILES),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn a_checkout_writes_only_once_it_has_the_default_branchs_readers() {
    BRANCHES.run_fixed(&[
        (118, coverage::DROPS_READER),
        (118, coverage::PUBLISHED_READER),
        (157, coverage::OLD_BRANCH_BLOCK),
        (157, coverage::OLD_SINGLE_BRANCH),
        (31, coverage::FETCHED_AND_TAKEN),
        (70, coverage::OLD_BRANCH),
        (70, coverage::OLD_BRANCH_REKEY),
        (70, coverage::MERGED),
    ]);
}
