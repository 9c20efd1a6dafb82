//! The seeds that every test run includes.

use super::{CALLERS, coverage};

#[test]
#[ignore = "runs a model: `make test-all`"]
fn the_spelling_of_a_command_does_not_change_the_readers() {
    CALLERS.run_fixed(&[
        (86, coverage::ALIAS),
        (86, coverage::INHERITED_OPTION),
        (86, coverage::INHERITED_WORKSPACE),
        (86, coverage::INHERITED_SUBCOMMAND),
        (1242, coverage::INHERITED_PLAN),
        (1242, coverage::MIGRATION),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn variables_and_exported_settings_select_the_modules_own_key() {
    CALLERS.run_fixed(&[
        (236, coverage::PRECEDENCE),
        (236, coverage::LOCATION_WINS),
        (236, coverage::EXPORTED_NEARER),
        (236, coverage::EXPORTED_OWN),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn sparse_checkouts_and_submodules_never_get_an_outer_key() {
    CALLERS.run_fixed(&[
        (2508, coverage::SUBMODULE_REFUSED),
        (2433, coverage::SPARSE_NEARER),
        (2433, coverage::SPARSE_OTHER),
        (2433, coverage::SUBMODULE_OWN),
    ]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn neither_a_missing_repository_nor_a_directorys_name_changes_the_key() {
    CALLERS.run_fixed(&[
        (105, coverage::NO_GIT_SIBLING),
        (105, coverage::NO_GIT_BELOW),
        (105, coverage::DIGITS_PLANTED),
    ]);
}
