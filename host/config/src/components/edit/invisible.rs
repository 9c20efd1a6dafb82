//! Escapes invisible characters, so that they cannot hide from a person who reviews the file.

use keyhost_secrets::shown_text::is_invisible;

/// Quotes a string for HCL's native syntax, which lacks JSON's `\b`, `\f` and surrogate pairs.
pub(super) fn quote_hcl(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        match (character, u32::from(character)) {
            ('"' | '\\' | '\n' | '\r' | '\t', _) => quoted.extend(character.escape_default()),
            _ if !is_invisible(character) => quoted.push(character),
            (_, code @ ..=0xffff) => quoted += &format!("\\u{code:04x}"),
            (_, code) => quoted += &format!("\\U{code:08x}"),
        }
    }
    quoted + "\""
}

/// Rewrites a JSON string literal without changing its value.
pub(super) fn escape_json(literal: &str) -> String {
    let mut escaped = String::new();
    for character in literal.chars() {
        if !is_invisible(character) {
            escaped.push(character);
            continue;
        }
        for unit in character.encode_utf16(&mut [0; 2]) {
            escaped += &format!("\\u{unit:04x}");
        }
    }
    escaped
}
