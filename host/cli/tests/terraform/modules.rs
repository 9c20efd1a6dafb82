//! `terraform init` of a private module.

use std::collections::BTreeSet;

use serde_json::json;

use crate::fixture::{Fixture, HOST, HOST_WITH_PORT, TOKEN};
use crate::registry::module_at;

const OTHER_TOKEN: &str = "another-token";

fn only(token: &str) -> BTreeSet<String> {
    BTreeSet::from([token.to_owned()])
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn init_sends_the_stored_token() {
    let fixture = Fixture::start(TOKEN);
    fixture.store(HOST, &json!({"token": TOKEN}));
    fixture.init(&module_at(HOST)).expect_success();
    assert_eq!(fixture.registry.bearers(HOST), only(TOKEN));
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn init_sends_the_token_to_a_host_with_a_port() {
    let fixture = Fixture::start(TOKEN);
    fixture.store(HOST_WITH_PORT, &json!({"token": TOKEN}));
    let init = fixture.init(&module_at(HOST_WITH_PORT));
    init.expect_success();
    assert_eq!(fixture.registry.bearers(HOST_WITH_PORT), only(TOKEN));
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn init_without_a_token_is_anonymous() {
    let fixture = Fixture::start(TOKEN);
    let init = fixture.init(&module_at(HOST)).expect_failure();
    assert!(init.stderr.contains("401"), "{init:?}");
    assert!(fixture.registry.anonymous_since(0));
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn a_host_with_a_port_is_a_separate_entry() {
    let fixture = Fixture::start(TOKEN);
    let with_port = json!({"token": TOKEN});
    let without = json!({"token": OTHER_TOKEN});
    fixture.store(HOST_WITH_PORT, &with_port);
    fixture.store(HOST, &without);
    assert_eq!(fixture.stored(HOST_WITH_PORT), with_port);
    assert_eq!(fixture.stored(HOST), without);

    let init = fixture.init(&module_at(HOST_WITH_PORT));
    init.expect_success();
    fixture.init(&module_at(HOST)).expect_failure();
    assert_eq!(fixture.registry.bearers(HOST_WITH_PORT), only(TOKEN));
    assert_eq!(fixture.registry.bearers(HOST), only(OTHER_TOKEN));

    fixture.logout(HOST).expect_success();
    assert_eq!(fixture.stored(HOST), json!({}));
    assert_eq!(fixture.stored(HOST_WITH_PORT), with_port);
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn terraform_requests_a_host_in_normalized_form() {
    let fixture = Fixture::start(TOKEN);
    fixture.store(HOST, &json!({"token": TOKEN}));
    let init = fixture.init(&module_at("REG.example.test:443"));
    init.expect_success();
    assert_eq!(fixture.registry.bearers(HOST), only(TOKEN));
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn a_token_in_the_environment_overrides_the_helper() {
    let mut fixture = Fixture::start(TOKEN);
    fixture.store(HOST, &json!({"token": OTHER_TOKEN}));
    fixture.client.set("TF_TOKEN_reg_example_test", TOKEN);
    fixture.init(&module_at(HOST)).expect_success();
    assert_eq!(fixture.registry.bearers(HOST), only(TOKEN));
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn a_token_in_the_environment_overrides_the_helper_only_for_its_port() {
    let mut fixture = Fixture::start(TOKEN);
    fixture.store(HOST, &json!({"token": OTHER_TOKEN}));
    // A shell cannot set a variable with this name, but `env` and container runtimes can.
    fixture.client.set("TF_TOKEN_reg_example_test:8443", TOKEN);
    let init = fixture.init(&module_at(HOST_WITH_PORT));
    init.expect_success();
    fixture.init(&module_at(HOST)).expect_failure();
    assert_eq!(fixture.registry.bearers(HOST_WITH_PORT), only(TOKEN));
    assert_eq!(fixture.registry.bearers(HOST), only(OTHER_TOKEN));
}
