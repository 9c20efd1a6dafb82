//! Failures of the helper, and how the client reports them.

use std::fs;

use crate::fixture::{Fixture, HOST, TOKEN};
use crate::helper::Helper;
use crate::registry::module_at;

fn reason(fixture: &Fixture) -> String {
    let missing = Helper::missing_configuration(fixture.client.home());
    missing.display().to_string()
}

fn log(fixture: &Fixture) -> String {
    fs::read_to_string(Helper::log_file(fixture.client.home())).expect("a log")
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn init_fails_and_the_log_has_the_reason() {
    let fixture = Fixture::with_failing_helper(TOKEN);
    fixture.init(&module_at(HOST)).expect_failure();
    assert!(fixture.registry.anonymous_since(0));

    // terraform does not show the error message of a failed `get`, so the helper's log must have
    // it.
    let log = log(&fixture);
    assert!(log.contains(&reason(&fixture)), "{log}");
}

/// The client would take an empty object to mean that no token exists.
#[test]
#[ignore = "needs tofu: `make test`"]
fn a_failing_get_prints_no_object() {
    let fixture = Fixture::with_failing_helper(TOKEN);
    let get = fixture.helper("get", HOST, "").expect_failure();
    assert_eq!(get.stdout, "");
    assert!(get.stderr.contains(&reason(&fixture)), "{get:?}");
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn login_and_logout_show_the_helpers_error() {
    let fixture = Fixture::with_failing_helper(TOKEN);
    for run in [fixture.login(HOST, TOKEN), fixture.logout(HOST)] {
        let run = run.expect_failure();
        assert!(run.stderr.contains(&reason(&fixture)), "{run:?}");
    }
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn a_failing_store_does_not_leak_the_token() {
    let fixture = Fixture::with_failing_helper(TOKEN);
    let login = fixture.login(HOST, TOKEN).expect_failure();
    for text in [&login.stdout, &login.stderr, &log(&fixture)] {
        assert!(!text.contains(TOKEN), "{text}");
    }
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn an_unknown_verb_fails() {
    let fixture = Fixture::start(TOKEN);
    let run = fixture.helper("list", HOST, "").expect_failure();
    assert_eq!(run.stdout, "");
    assert_ne!(run.stderr, "");
}
