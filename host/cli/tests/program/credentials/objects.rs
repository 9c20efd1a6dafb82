//! Validation of the credentials objects that `store` receives.

use std::time::{Duration, Instant};

use super::{Fixture, TOKEN, assert_failure, assert_success, leaks};

#[test]
fn an_object_round_trips_byte_for_byte() {
    let fixture = Fixture::with_storage();
    let long = "0123456789".repeat(2_000);
    for object in [
        r#"{"token":"abc"}"#,
        r#"{ "token" :	"abc" ,"unknown":null, "more" : [ ] }"#,
        r#"{"unknown":1,"token":"abc"}"#,
        // Parsing into doubles or into a sorted map would change this object.
        r#"{"token":"abc","z":9007199254740993,"a":-0.0,"b":1E+2,"c":1.10}"#,
        r#"{"token":"abc","deep":{"a":{"b":[{"c":[[]]},{"token":""}]}}}"#,
        r#"{"token":"Ünïcödé-日本-🔑-\u00fc\/\"","名":"é"}"#,
        r#"{"token":"<&>"}"#,
        "{\n  \"token\": \"abc\",\n  \"lines\": 2\n}",
        &format!("{{\"token\":\"{long}\"}}"),
    ] {
        assert_success(&fixture.store("example.com", object), "");
        assert_success(&fixture.get("example.com"), &format!("{object}\n"));
    }
}

#[test]
fn anything_but_one_json_object_is_refused() {
    let fixture = Fixture::with_storage();
    let quoted = format!("\"{TOKEN}\"");
    for text in [
        String::new(),
        "null".to_owned(),
        "1".to_owned(),
        TOKEN.to_owned(),
        quoted.clone(),
        format!("[{quoted}]"),
        format!("{{\"token\":{quoted}"),
        format!("{{\"token\":{quoted}}} trailing"),
        format!("{{\"token\":{quoted}}}{{}}"),
        format!("\u{feff}{{\"token\":{quoted}}}"),
        format!("{{\"token\":{quoted},\"token\":{quoted}}}"),
        format!("{{'token':{quoted}}}"),
        format!("{{\"token\":{quoted},}}"),
    ] {
        let output = fixture.store("example.com", &text);
        assert_failure(&output, 1, &["example.com", "expected one JSON object"]);
        assert!(!leaks(output.stderr.as_bytes(), TOKEN), "{}", output.stderr);
    }
    assert!(!fixture.database().exists());
}

#[test]
fn a_token_that_no_client_can_send_is_refused() {
    let fixture = Fixture::with_storage();
    for (text, reason) in [
        ("{}".to_owned(), "missing"),
        (r#"{"token":""}"#.to_owned(), "empty"),
        // The name `token`, written with an escape sequence.
        (r#"{"\u0074oken":""}"#.to_owned(), "empty"),
        (r#"{"token":null}"#.to_owned(), "not a string"),
        (r#"{"token":12345678}"#.to_owned(), "not a string"),
        (format!("{{\"token\":[\"{TOKEN}\"]}}"), "not a string"),
        (format!("{{\"token\":\"{TOKEN}\\n\"}}"), "control"),
        (format!("{{\"token\":\"\\u0000{TOKEN}\"}}"), "control"),
        (format!("{{\"token\":\"{TOKEN}\\u007f\"}}"), "control"),
        (format!("{{\"token\":\"{TOKEN}\u{85}\"}}"), "control"),
    ] {
        let output = fixture.store("example.com", &text);
        assert_failure(&output, 1, &["example.com", reason]);
        assert!(!leaks(output.stderr.as_bytes(), TOKEN), "{}", output.stderr);
    }
    assert_success(&fixture.get("example.com"), "{}\n");
}

#[test]
fn an_object_with_many_properties_does_not_time_out() {
    let fixture = Fixture::with_storage();
    fixture.store_token("example.com");
    let store = |count: u32| {
        let properties: String = (0..count).map(|n| format!(",\"{n:06x}\":1")).collect();
        let object = format!("{{\"token\":\"abc\"{properties}}}");
        let mut command = fixture.command(&["--time-limit", "4m", "store", "example.com"]);
        let start = Instant::now();
        assert_success(&crate::support::run(&mut command, object.as_bytes()), "");
        start.elapsed()
    };
    // Comparing each name with all earlier ones would take quadratic time. The large object is just
    // below the size limit. A ratio holds on any machine, and the fastest runs exclude stalls.
    let mut small = Duration::MAX;
    let mut large = Duration::MAX;
    let is_linear = (0..10).any(|_| {
        small = small.min(store(2_300));
        large = large.min(store(23_000));
        large < 15 * small
    });
    assert!(is_linear, "{small:?}, then {large:?}");
}
