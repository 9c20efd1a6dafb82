//! `keyhost state inspect`, which needs no key.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{Fixture, expect_success};

/// The envelope has 13 MB of valid metadata.
#[test]
fn the_report_of_a_huge_envelope_is_truncated() {
    let fixture = Fixture::new("");
    let metadata = STANDARD.encode(format!("{{\"a\":[{}0]}}", "0,".repeat(5_000)));
    let meta: serde_json::Map<_, _> = (0..1_000)
        .map(|number| (format!("k{number:03}"), json!(metadata)))
        .collect();
    let envelope = json!({"meta": meta, "encrypted_data": "AAAA", "encryption_version": "v0"});
    fixture.write("huge", envelope.to_string());
    let text = expect_success(fixture.run(&["inspect", "huge"]));
    assert!(text.len() < 100_000, "{}", text.len());
    assert!(text.contains("\n    and 4902 more\n"), "{text}");
    assert!(
        text.ends_with("\n  metadata        and 900 more\n"),
        "{text}"
    );
    let report = expect_success(fixture.run(&["inspect", "huge", "--format", "json"]));
    let report: Value = serde_json::from_str(&report).expect("JSON");
    assert_eq!(report[0]["more"], 900);
    let entries = report[0]["metadata"].as_array().expect("metadata");
    assert_eq!(entries.len(), 100);
    assert_eq!(entries[0]["more"], 4_902);
    let shown = entries[0]["parameters"]["a"].as_array().expect("values");
    assert_eq!(shown.len(), 99);
}
