//! Mutates the nested fields of a JSON document, and the structure inside its strings.

use std::collections::BTreeSet;

use serde_json::Value;

use super::VALUES;

/// The maximum number of fields that are visited.
const MAXIMUM_FIELDS: usize = 64;

/// The maximum number of parts of one string that are mutated.
const MAXIMUM_PARTS: usize = 8;

/// Marks the place of a value that [`Value`] cannot hold, such as a lone surrogate.
const MARKER: &str = "\u{1}marker";

/// The fields at any depth, with their JSON pointers. Only the ends of an array are visited.
fn fields(document: &Value) -> Vec<(String, &Value)> {
    let mut found = vec![(String::new(), document)];
    let mut next = 0;
    while let Some((pointer, value)) = found.get(next).cloned() {
        let children: Vec<_> = match value {
            Value::Object(map) => {
                let escape = |name: &String| name.replace('~', "~0").replace('/', "~1");
                map.iter()
                    .map(|(name, child)| (escape(name), child))
                    .collect()
            }
            Value::Array(items) => {
                let ends = BTreeSet::from([0, items.len().saturating_sub(1)]).into_iter();
                ends.filter_map(|index| Some((index.to_string(), items.get(index)?)))
                    .collect()
            }
            _ => Vec::new(),
        };
        let children = children
            .into_iter()
            .take((MAXIMUM_FIELDS + 1).saturating_sub(found.len()));
        found.extend(children.map(|(name, child)| (format!("{pointer}/{name}"), child)));
        next += 1;
    }
    found.split_off(1)
}

/// The strings and numbers of a document, with their JSON pointers.
pub(crate) fn leaves(document: &Value) -> Vec<(String, &Value)> {
    let mut fields = fields(document);
    fields.retain(|(_, value)| value.is_string() || value.is_number());
    fields
}

/// What distinguishes one format of metadata from another: its fields and their types and, with
/// `has_tags`, the small values that may name a version or an algorithm.
pub(crate) fn shape(metadata: &str, has_tags: bool) -> BTreeSet<String> {
    let document = serde_json::from_str(metadata).unwrap_or_default();
    let describe = |(pointer, value): (String, &Value)| {
        let is_tag = match value {
            Value::String(text) => text.len() <= 10,
            other => other.is_boolean() || other.as_u64().is_some_and(|number| number < 8),
        };
        // An array's last index depends on its length.
        let pointer = pointer.replace(|character: char| character.is_ascii_digit(), "");
        match has_tags && is_tag {
            true => format!("{pointer} {value}"),
            false => format!("{pointer} {:?}", std::mem::discriminant(value)),
        }
    };
    fields(&document).into_iter().map(describe).collect()
}

/// Variants in which one nested field has a boundary value or is missing, or one string is damaged.
pub(crate) fn inner_variants(metadata: &str) -> impl Iterator<Item = String> + use<> {
    let document: Value = serde_json::from_str(metadata).unwrap_or_default();
    let pointers: Vec<_> = fields(&document)
        .into_iter()
        .map(|(pointer, _)| pointer)
        .collect();
    pointers.into_iter().flat_map(move |pointer| {
        let mut marked = document.clone();
        let original = marked
            .pointer_mut(&pointer)
            .map(|it| std::mem::replace(it, MARKER.into()));
        let (marked, marker) = (marked.to_string(), Value::from(MARKER).to_string());
        let text = original
            .as_ref()
            .and_then(Value::as_str)
            .map(damaged)
            .unwrap_or_default();
        let mut values: Vec<_> = text
            .into_iter()
            .map(|it| Value::from(it).to_string())
            .collect();
        let mut variants = Vec::new();
        // `Mutator` covers the values of the top-level fields.
        if let Some((parent, name)) = pointer
            .rsplit_once('/')
            .filter(|(parent, _)| !parent.is_empty())
        {
            values.extend(VALUES.split_whitespace().map(str::to_owned));
            let mut without = document.clone();
            match without.pointer_mut(parent) {
                Some(Value::Object(map)) => {
                    drop(map.remove(&name.replace("~1", "/").replace("~0", "~")))
                }
                Some(Value::Array(items)) => drop(items.pop()),
                _ => {}
            }
            variants.push(without.to_string());
        }
        variants.extend(
            values
                .iter()
                .map(|value| marked.replacen(&marker, value, 1)),
        );
        variants
    })
}

/// A string that is cut short, has a character across a byte offset, or has a wrong part.
fn damaged(text: &str) -> Vec<String> {
    let cuts =
        [1, text.len() / 2, text.len().saturating_sub(1)].map(|at| text.floor_char_boundary(at));
    let mut texts: Vec<_> = cuts.iter().map(|at| text[..*at].to_owned()).collect();
    for at in [0, 1, cuts[1] | 1] {
        // The length in bytes stays the same.
        if let (Some(before), Some(after)) = (text.get(..at), text.get(at + 2..)) {
            texts.push(format!("{before}é{after}"));
        }
    }
    let is_separator = |character: char| "$:,;.|=".contains(character);
    let trimmed = text.trim_end_matches('=');
    let ends = trimmed.match_indices(is_separator).map(|(at, _)| at);
    let mut start = 0;
    for end in ends
        .chain([trimmed.len()])
        .take(MAXIMUM_PARTS)
        .filter(|_| trimmed.contains(is_separator))
    {
        texts.push(text[..end].to_owned());
        let parts = ["", "0", "-1", "x", "99999999999999999999"];
        texts.extend(parts.map(|part| format!("{}{part}{}", &text[..start], &text[end..])));
        start = end + 1;
    }
    texts
}

#[cfg(test)]
mod tests {
    use super::{damaged, inner_variants, shape};

    #[test]
    fn variants_reach_nested_fields_and_the_parts_of_strings() {
        let variants: Vec<_> = inner_variants(r#"{"kdf":{"a/b":[1]},"phc":"$t=3$salt"}"#).collect();
        for expected in [
            r#"{"kdf":{},"phc":"$t=3$salt"}"#,
            r#"{"kdf":{"a/b":[]},"phc":"$t=3$salt"}"#,
            r#"{"kdf":{"a/b":["\ud800"]},"phc":"$t=3$salt"}"#,
            r#"{"kdf":{"a/b":[1]},"phc":"$t=0$salt"}"#,
            r#"{"kdf":{"a/b":[1]},"phc":"$t=3"}"#,
        ] {
            assert!(
                variants.iter().any(|variant| variant == expected),
                "{expected}"
            );
        }
    }

    #[test]
    fn any_string_can_be_damaged() {
        let pieces = ["", "a", "é", "🔑", "$", "=", ":"];
        for text in pieces.iter().flat_map(|a| {
            pieces
                .iter()
                .flat_map(move |b| pieces.map(|c| format!("{a}{b}{c}")))
        }) {
            assert!(damaged(&text).len() >= 3, "{text}");
        }
    }

    #[test]
    fn a_version_distinguishes_formats_only_as_a_tag() {
        let [one, two] = [r#"{"v":1,"n":[1,2]}"#, r#"{"v":2,"n":[1,2,2]}"#];
        assert_eq!(shape(one, false), shape(two, false));
        assert_ne!(shape(one, true), shape(two, true));
    }
}
