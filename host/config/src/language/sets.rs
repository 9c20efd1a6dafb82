//! The order in which OpenTofu visits the elements of a set.

use std::collections::BTreeSet;

use super::types::{Collection, sorted};
use super::value::Value;
use crate::functions::json;

/// Sorts elements of one type, and removes duplicates.
pub(super) fn arrange(mut elements: Vec<Value>) -> Vec<Value> {
    let mut seen = BTreeSet::new();
    elements.retain(|it| seen.insert(json::encode(it)));
    if elements
        .first()
        .is_some_and(|it| it.kind().family().is_some())
    {
        elements.sort_by_cached_key(sort_key);
        return elements;
    }
    elements.sort_by(|a, b| match (a, b) {
        (Value::Bool(a), Value::Bool(b)) => a.cmp(b),
        (Value::Number(a), Value::Number(b)) => a.compare(b),
        _ => (a.is_null(), a.as_str()).cmp(&(b.is_null(), b.as_str())),
    });
    elements
}

/// Collections have no natural order, so OpenTofu sorts them by the text that it hashes.
fn sort_key(value: &Value) -> String {
    let part = |value| sort_key(value) + ";";
    match value {
        Value::Null(_) => "~".to_owned(),
        Value::Bool(flag) => if *flag { "T" } else { "F" }.to_owned(),
        Value::Number(number) => number.general(Some(10)),
        Value::String(text) => quoted(text),
        Value::Sequence(_, elements) => {
            format!("[{}]", String::from_iter(elements.iter().map(part)))
        }
        Value::Mapping(kind, fields) if kind.is(Collection::Map) => {
            let fields = sorted(fields).map(|(name, it)| quoted(name) + ":" + &part(it));
            format!("{{{}}}", String::from_iter(fields))
        }
        Value::Mapping(_, fields) => format!(
            "<{}>",
            String::from_iter(sorted(fields).map(|(_, it)| part(it)))
        ),
    }
}

/// Go's `%q`.
fn quoted(text: &str) -> String {
    let escape = |character: char| match (character, u32::from(character)) {
        ('"' | '\\', _) => format!("\\{character}"),
        (_, code @ 7..=13) => format!("\\{}", char::from(b"abtnvfr"[code as usize - 7])),
        (_, code @ (..32 | 127)) => format!("\\x{code:02x}"),
        // After a first character, Rust escapes the same ones as Go.
        _ if character.is_ascii() || format!("a{character}").escape_debug().count() == 2 => {
            character.into()
        }
        (_, code @ ..=0xffff) => format!("\\u{code:04x}"),
        (_, code) => format!("\\U{code:08x}"),
    };
    format!("\"{}\"", String::from_iter(text.chars().map(escape)))
}
