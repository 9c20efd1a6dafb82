//! The helper reads all of its input even if it refuses the request. Otherwise the client would get
//! EPIPE, and report that instead of the helper's error.

use super::{Fixture, assert_failure, leaks, run_and_expect_drained};

/// Far more than a pipe holds.
const LENGTH: usize = 5 << 20;

const START: &str = "{\"token\":\"zq9x-start-of-it-";

fn input() -> Vec<u8> {
    let mut input = START.as_bytes().to_vec();
    input.resize(LENGTH, b'x');
    input
}

#[track_caller]
fn assert_drained(fixture: &Fixture, arguments: &[&str], code: i32, words: &[&str]) {
    let output = run_and_expect_drained(&mut fixture.command(arguments), &input());
    assert_failure(&output, code, words);
    assert!(!leaks(output.stderr.as_bytes(), START), "{}", output.stderr);
}

#[test]
fn input_is_drained_for_an_invalid_host() {
    assert_drained(
        &Fixture::with_storage(),
        &["store", "a/b"],
        2,
        &["invalid host"],
    );
}

#[test]
fn input_is_drained_for_an_oversized_object() {
    let store = ["store", "example.com"];
    assert_drained(&Fixture::with_storage(), &store, 1, &["longer than"]);
}

#[test]
fn input_is_drained_for_an_invalid_configuration() {
    let fixture = Fixture::with_storage();
    let missing = ["--config", "missing.hcl", "store", "example.com"];
    assert_drained(&fixture, &missing, 1, &["longer than"]);
    // A valid object, padded with whitespace to more than a pipe holds.
    let mut input = b"{\"token\":\"t\"}".to_vec();
    input.resize(1 << 20, b' ');
    let output = run_and_expect_drained(&mut fixture.command(&missing), &input);
    assert_failure(&output, 3, &["missing.hcl"]);
    let unknown = ["--helper", "unknown", "store", "example.com"];
    let output = run_and_expect_drained(&mut fixture.command(&unknown), &input);
    assert_failure(&output, 3, &["unknown"]);
}
