use serde_json::json;

use super::KeyVersion::{self, Absent, Recorded, Unrecorded};
use super::MAXIMUM_LENGTH;

#[test]
fn each_providers_metadata_is_recognized() {
    let recorded = |version: &str| Recorded(version.to_owned());
    for (metadata, expected) in [
        (r#"{"ciphertext":"AA==","key_version":"7"}"#, recorded("7")),
        (r#"{"ciphertext":"AA==","version":0}"#, recorded("0")),
        (r#"{"ciphertext":"vault:v12:AA=="}"#, recorded("12")),
        (r#"{"ciphertext":"dmF1bHQ6djM6QUE9PQ=="}"#, recorded("3")),
        (r#"{"ciphertext":"AA==","key_version":""}"#, Unrecorded),
        (r#"{"ciphertext":"AA=="}"#, Unrecorded),
        (r#"{"ciphertext_blob":"AA=="}"#, Unrecorded),
        (r#"{"salt":"AA=="}"#, Absent),
        ("[1]", Absent),
        ("not JSON", Absent),
    ] {
        assert_eq!(KeyVersion::of(metadata), expected, "{metadata}");
    }
}

#[test]
fn a_version_that_is_long_or_could_imitate_other_output_is_not_shown() {
    let longest = "1".repeat(MAXIMUM_LENGTH);
    let too_long = longest.clone() + "1";
    for version in [
        &longest,
        &too_long,
        "1\n",
        "\u{1b}[2J",
        "1 (current)",
        "\u{202e}12",
    ] {
        for metadata in [
            json!({ "key_version": version }),
            json!({ "ciphertext": format!("vault:v{version}:AA==") }),
        ] {
            let shown = KeyVersion::of(&metadata.to_string()).recorded();
            assert_eq!(shown.is_some(), version == longest, "{metadata}");
        }
    }
}
