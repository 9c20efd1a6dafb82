use super::Check;

const CHECK: &str = r#"{"version":1,"provider":"key_provider.pbkdf2.main","hash":"0aF9",
    "metadata":{"key_provider.pbkdf2.main":{"iterations":200000,"salt":"c2FsdA=="}}}"#;

#[test]
fn only_a_whole_check_of_this_version_is_accepted() {
    assert!(Check::parse(CHECK.as_bytes()).is_some());

    for (from, to) in [
        (":1,", ":2,"),
        ("0aF9", "0a"),
        ("0aF9", "0aFx"),
        ("hash", "sum"),
    ] {
        let changed = CHECK.replace(from, to);
        assert_eq!(Check::parse(changed.as_bytes()), None, "{changed}");
    }
    for length in 0..CHECK.len() {
        assert_eq!(Check::parse(&CHECK.as_bytes()[..length]), None);
    }
}

#[test]
fn a_check_with_any_byte_changed_is_refused_or_survives_a_rewrite() {
    for position in 0..CHECK.len() {
        for byte in *b"\0 \",09:[\\a{\xff" {
            let mut changed = CHECK.as_bytes().to_vec();
            changed[position] = byte;
            if let Some(check) = Check::parse(&changed) {
                assert_eq!(Check::parse(check.to_text().as_bytes()), Some(check));
            }
        }
    }
}
