//! Stored credentials objects round-trip, and their tokens reach the registry.

use std::collections::BTreeSet;

use serde_json::json;

use crate::fixture::{Fixture, HOST, TOKEN};
use crate::registry::module_at;

fn header_safe_tokens() -> [String; 5] {
    [
        r#"with "quotes""#.to_owned(),
        r"with \backslashes\n and \u0041\".to_owned(),
        "Schlüssel-密码-🔑".to_owned(),
        "<&>".to_owned(),
        "0123456789".repeat(2_000),
    ]
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn unusual_tokens_reach_the_registry() {
    for token in header_safe_tokens() {
        let fixture = Fixture::start(&token);
        let object = json!({"token": token});
        fixture.store(HOST, &object);
        assert_eq!(fixture.stored(HOST), object);
        fixture.init(&module_at(HOST)).expect_success();
        assert_eq!(fixture.registry.bearers(HOST), BTreeSet::from([token]));
    }
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn unusual_tokens_survive_a_login() {
    for token in header_safe_tokens() {
        let fixture = Fixture::start(&token);
        fixture.login(HOST, &token).expect_success();
        assert_eq!(fixture.stored(HOST), json!({"token": token}));
    }
}

/// A header cannot carry control characters, and the client would send an empty token as if it were
/// a real one.
#[test]
#[ignore = "needs tofu: `make test`"]
fn tokens_that_cannot_be_sent_are_refused() {
    let fixture = Fixture::start(TOKEN);
    for token in ["two\nlines\r\n", "a\ttab", "\u{1}\u{7f}\u{0}", ""] {
        let object = json!({"token": token}).to_string();
        let run = fixture.helper("store", HOST, &object);
        assert_eq!(run.code, Some(1), "{token:?}");
        assert!(run.stderr.contains("the token "), "{}", run.stderr);
        assert_eq!(fixture.stored(HOST), json!({}));
    }
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn unknown_properties_round_trip() {
    let fixture = Fixture::start(TOKEN);
    let object = json!({
        "expires": null,
        "token": TOKEN,
        "future": {
            "list": [true, false, null, 1.5, -1, "é", {"": []}],
            // Parsing this number as a 64-bit float would change its last digit.
            "serial": 9_007_199_254_740_993_u64,
        },
    });
    fixture.store(HOST, &object);
    assert_eq!(fixture.stored(HOST), object);
    fixture.init(&module_at(HOST)).expect_success();
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn storing_an_object_replaces_the_earlier_one_instead_of_merging() {
    let fixture = Fixture::start(TOKEN);
    let earlier = json!({"token": "an-old-token", "future": "kept with its token"});
    fixture.store(HOST, &earlier);
    let object = json!({"token": TOKEN});
    fixture.store(HOST, &object);
    assert_eq!(fixture.stored(HOST), object);
}
