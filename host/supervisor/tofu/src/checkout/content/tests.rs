use std::io::{self, Read};

use super::{Content, HEAD_SIZE, Kind, MODULES_ENTRY, TEXT_SIZE};

const STATE: &str =
    r#"{"version":4,"terraform_version":"1.13.0","serial":1,"lineage":"l","resources":[]}"#;

fn of(bytes: impl AsRef<[u8]>) -> Option<Content> {
    Content::read(bytes.as_ref()).expect("reading from memory")
}

/// A ZIP file's local header for an entry, as in APPNOTE.TXT 4.3.7.
fn entry(name: &str) -> Vec<u8> {
    let length = [name.len() as u8, 0, 0, 0];
    [b"PK\x03\x04", &[0; 22][..], &length, name.as_bytes()].concat()
}

/// Its header in the central directory, as in APPNOTE.TXT 4.3.12.
fn listed(name: &str) -> Vec<u8> {
    let length = [name.len() as u8, 0];
    [
        b"PK\x01\x02",
        &[0; 24][..],
        &length,
        &[0; 16],
        name.as_bytes(),
    ]
    .concat()
}

#[test]
fn a_state_is_recognized_as_a_shell_has_redirected_it() {
    let utf16 = "\u{feff}".encode_utf16().chain(STATE.encode_utf16());
    let utf16 = Vec::from_iter(utf16.flat_map(u16::to_le_bytes));
    let echoed = format!("tofu state pull\r\n{STATE}\r\n");
    let long = echoed.replace("[]", &format!("[{}0]", "0,".repeat(TEXT_SIZE)));

    for bytes in [&utf16, echoed.as_bytes(), long.as_bytes()] {
        assert_eq!(of(bytes), Some(Content::CapturedState));
    }
    assert_eq!(of(format!("An example:\n```\n{STATE}\n```\n")), None);
}

#[test]
fn a_state_is_recognized_with_a_byte_order_mark_and_if_it_is_damaged() {
    let marked = format!("\u{feff}{STATE}");
    let truncated = &STATE[..STATE.len() - 3];
    let merged = STATE.replace("\"serial\"", "\n<<<<<<< HEAD\n\"serial\"");

    for bytes in [
        STATE.as_bytes(),
        marked.as_bytes(),
        truncated.as_bytes(),
        merged.as_bytes(),
    ] {
        assert_eq!(
            of(bytes),
            Some(Content::Plaintext(Kind::State)),
            "{bytes:?}"
        );
    }
}

#[test]
fn the_json_of_tofu_show_is_recognized() {
    let start = r#"{"format_version":"1.2","terraform_version":"1.13.0","#;
    for (rest, data) in [
        (r#""values":{"lineage":"l"}}"#, Kind::State),
        (r#""planned_values":{}}"#, Kind::Plan),
        (r#""variables":{"long":"#, Kind::Plan),
    ] {
        assert_eq!(of([start, rest].concat()), Some(Content::Shown(data)));
    }
}

#[test]
fn other_json_is_ordinary() {
    for text in [
        r#"{"serial":1,"lineage":"l","meta":{},"encrypted_data":"","encryption_version":"v0"}"#,
        r#"{"version":3,"lineage":"l","backend":{"type":"s3"},"modules":[]}"#,
        r#"{"format_version":"1.0"}"#,
        r#"{"format_version":"1.0","provider_schemas":{"values":{}}}"#,
        r#"{"name":"app","version":4,"resources":[]}"#,
        r#"{"example":{"terraform_version":"1.13.0","lineage":"l","resources":[]}}"#,
    ] {
        assert_eq!(of(text), None, "{text}");
    }
}

#[test]
fn only_the_start_of_a_file_is_read() {
    let start = STATE.replace("]}", "\"");
    let state = Content::read(start.as_bytes().chain(io::repeat(b'a')));
    assert_eq!(state.expect("read"), Some(Content::Plaintext(Kind::State)));

    for start in [&b"{\"@level\":\""[..], b"\0", &entry("index.js")] {
        let other = Content::read(start.chain(io::repeat(b'a')));
        assert_eq!(other.expect("read"), None);
    }
}

#[test]
fn a_private_key_is_found_at_any_position_in_the_searched_text() {
    for position in (HEAD_SIZE - 20..HEAD_SIZE + 2).chain([0, TEXT_SIZE - 20]) {
        let text = " ".repeat(position) + "AGE-SECRET-KEY-1";
        assert!(
            matches!(of(text), Some(Content::PrivateKey(_))),
            "{position}"
        );
    }
}

#[test]
fn a_plan_differs_from_an_archive_with_a_file_of_that_name() {
    for size in (HEAD_SIZE - 120..HEAD_SIZE).chain([0, 2 * TEXT_SIZE]) {
        let start = [entry("tfplan"), vec![1; size]].concat();
        let plan = [start.clone(), entry(MODULES_ENTRY), listed("tfplan")].concat();
        let archive = [start.clone(), listed("tfplan")].concat();

        assert_eq!(of(plan), Some(Content::Plaintext(Kind::Plan)), "{size}");
        assert_eq!(of(start), Some(Content::Plaintext(Kind::Plan)), "{size}");
        assert_eq!(of(archive), None, "{size}");
    }
}

#[test]
fn a_plan_needs_an_entry_with_exactly_its_name() {
    for name in ["index.js", "tfplan.py", "docs/tfplan"] {
        assert_eq!(of(entry(name)), None, "{name}");
    }

    let plan = entry("tfplan");
    for cut in 1..plan.len() {
        assert_eq!(of(&plan[..cut]), None);
        assert_eq!(of([&plan[..4], &plan[cut.max(5)..]].concat()), None);
    }
}
