//! `terraform login` and `terraform logout`.

use serde_json::json;

use crate::fixture::{Fixture, HOST, HOST_WITH_PORT, TOKEN};
use crate::registry::module_at;

#[test]
#[ignore = "needs tofu: `make test`"]
fn login_stores_the_pasted_token() {
    let fixture = Fixture::start(TOKEN);
    for host in [HOST, HOST_WITH_PORT] {
        fixture.login(host, TOKEN).expect_success();
        assert_eq!(fixture.stored(host), json!({"token": TOKEN}));
        fixture.init(&module_at(host)).expect_success();
    }
    // Without a helper, terraform stores tokens in plaintext in this file.
    let plain = ".terraform.d/credentials.tfrc.json";
    assert!(!fixture.client.home().join(plain).exists());
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn login_replaces_the_token() {
    let fixture = Fixture::start(TOKEN);
    fixture.store(HOST, &json!({"token": "an-old-token"}));
    fixture.login(HOST, TOKEN).expect_success();
    assert_eq!(fixture.stored(HOST), json!({"token": TOKEN}));
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn login_never_stores_a_bad_token() {
    let fixture = Fixture::start(TOKEN);
    let login = fixture.login(HOST, "a-wrong-token").expect_failure();
    assert!(login.stderr.contains("Token is invalid"), "{login:?}");
    assert!(fixture.registry.bearers(HOST).contains("a-wrong-token"));
    assert_eq!(fixture.stored(HOST), json!({}));
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn logout_forgets_the_token() {
    let fixture = Fixture::start(TOKEN);
    fixture.login(HOST, TOKEN).expect_success();
    fixture.logout(HOST).expect_success();
    assert_eq!(fixture.stored(HOST), json!({}));

    let before = fixture.registry.requests().len();
    fixture.init(&module_at(HOST)).expect_failure();
    assert!(fixture.registry.anonymous_since(before));
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn logout_without_a_token_succeeds() {
    let fixture = Fixture::start(TOKEN);
    fixture.logout(HOST).expect_success();
}
