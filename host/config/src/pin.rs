//! Writes digests into a configuration, and preserves every other byte.

use std::ops::Range;
use std::path::Path;

use hcl_edit::Span as _;
use hcl_edit::structure::{Block, Body};
use jsonc_parser::CollectOptions;
use jsonc_parser::ast::{Object, ObjectProp, Value};
use jsonc_parser::common::Ranged;
use keyhost_secrets::sha256::Digest;

use super::json::STRICT;
use super::source::BYTE_ORDER_MARK;
use super::source::ConfigError;
use super::syntax::Syntax;

/// The attribute that holds the digest.
const ATTRIBUTE: &str = "sha256";

/// A replacement for a range of the text.
struct Edit {
    range: Range<usize>,
    text: String,
}

/// Returns `text` with the digest of each named component written into its block.
///
/// # Errors
/// [`ConfigError`] if the text is invalid or has no such block.
pub fn pinned(
    text: &str,
    path: &Path,
    digests: &[(String, Digest)],
) -> Result<String, ConfigError> {
    let unmarked = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);
    let (mark, text) = text.split_at(text.len() - unmarked.len());
    let mut edits = match Syntax::of(path) {
        Syntax::Hcl => hcl_edits(text, digests)?,
        Syntax::Json => json_edits(text, digests)?,
    };
    edits.sort_by_key(|edit| edit.range.start);
    let mut pinned = text.to_owned();
    for edit in edits.iter().rev() {
        pinned.replace_range(edit.range.clone(), &edit.text);
    }
    Ok(mark.to_owned() + &pinned)
}

fn missing(name: &str) -> ConfigError {
    ConfigError::new(format!(
        "there is no component \"{name}\" block with a path to pin"
    ))
}

fn hcl_edits(text: &str, digests: &[(String, Digest)]) -> Result<Vec<Edit>, ConfigError> {
    let body: Body = text
        .parse()
        .map_err(|_| ConfigError::new("the file is no longer valid HCL"))?;
    let edit = |(name, digest): &(String, Digest)| {
        let mut blocks = body.get_blocks("component");
        let block = blocks.find(|block| block.has_exact_labels(&[name.as_str()]));
        block
            .and_then(|block| hcl_edit(text, block, digest))
            .ok_or_else(|| missing(name))
    };
    digests.iter().map(edit).collect()
}

fn hcl_edit(text: &str, block: &Block, digest: &Digest) -> Option<Edit> {
    if let Some(attribute) = block.body.get_attribute(ATTRIBUTE) {
        return Some(Edit {
            range: attribute.value.span()?,
            text: format!("\"{digest}\""),
        });
    }
    let path = block.body.get_attribute("path")?;
    let (key, value) = (path.key.span()?, path.value.span()?);
    let line = text[..key.start]
        .rfind('\n')
        .map_or(0, |newline| newline + 1);
    let indent = &text[line..key.start];
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    if !indent.trim().is_empty() {
        // A one-line block can hold only one attribute, so expand it to several lines.
        let end = value.end + text[value.end..].find('}')?;
        let written = &text[key.start..value.end];
        let start = line + indent.trim_end().len();
        let text = format!("{newline}  {written}{newline}  {ATTRIBUTE} = \"{digest}\"{newline}");
        return Some(Edit {
            range: start..end,
            text,
        });
    }
    // Insert after the end of the `path` line, which may have a trailing comment.
    let end = text[value.end..]
        .find('\n')
        .map_or(text.len(), |newline| value.end + newline + 1);
    Some(Edit {
        range: end..end,
        text: format!("{indent}{ATTRIBUTE} = \"{digest}\"{newline}"),
    })
}

fn json_edits(text: &str, digests: &[(String, Digest)]) -> Result<Vec<Edit>, ConfigError> {
    let parsed = jsonc_parser::parse_to_ast(text, &CollectOptions::default(), &STRICT)
        .map_err(|_| ConfigError::new("the file is no longer valid JSON"))?;
    let files: Vec<_> = parsed.value.iter().flat_map(objects).collect();
    let edit = |(name, digest): &(String, Digest)| {
        let components = files.iter().flat_map(|file| properties(file, "component"));
        let mut blocks = components
            .flat_map(|property| objects(&property.value))
            .flat_map(|labels| properties(labels, name))
            .flat_map(|property| objects(&property.value));
        blocks
            .next()
            .and_then(|block| json_edit(text, block, digest))
            .ok_or_else(|| missing(name))
    };
    digests.iter().map(edit).collect()
}

/// The object itself, or all objects in an array.
fn objects<'a, 'b>(value: &'b Value<'a>) -> Vec<&'b Object<'a>> {
    match value {
        Value::Object(object) => vec![object],
        Value::Array(array) => array.elements.iter().flat_map(objects).collect(),
        _ => Vec::new(),
    }
}

fn properties<'a, 'b>(object: &'b Object<'a>, name: &str) -> Vec<&'b ObjectProp<'a>> {
    let properties = object.properties.iter();
    properties
        .filter(|property| property.name.as_str() == name)
        .collect()
}

fn json_edit(text: &str, block: &Object<'_>, digest: &Digest) -> Option<Edit> {
    if let Some(property) = properties(block, ATTRIBUTE).first() {
        let range = property.value.range();
        return Some(Edit {
            range: range.start..range.end,
            text: format!("\"{digest}\""),
        });
    }
    let path = properties(block, "path").first()?.range();
    // Reuse the whitespace that precedes `path`, so that the new property has the same indentation.
    let before = text[..path.start]
        .trim_end_matches([' ', '\t', '\r', '\n'])
        .len();
    let space = &text[before..path.start];
    let space = if space.is_empty() { " " } else { space };
    Some(Edit {
        range: path.end..path.end,
        text: format!(",{space}\"{ATTRIBUTE}\": \"{digest}\""),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Digest, pinned};

    fn pin(text: &str, file: &str) -> String {
        let digests = [("a".to_owned(), Digest::of(b""))];
        pinned(text, Path::new(file), &digests).expect("pinned")
    }

    fn digest() -> String {
        Digest::of(b"").to_string()
    }

    #[test]
    fn replaces_a_digest_and_keeps_every_other_byte() {
        let text = "# \\u00e9 mine\r\ncomponent \"b\" {\n  path = \"\\u00e9\"\n}\ncomponent \"a\" {\r\n  path   = \"a.wasm\" # here\r\n  sha256 = \"00\" # old\r\n}\r\n";
        assert_eq!(
            pin(text, "f.hcl"),
            text.replace("\"00\"", &format!("\"{}\"", digest()))
        );
    }

    #[test]
    fn adds_a_digest_after_the_path() {
        let text = "component \"a\" {\n  # A.\n  path = \"a.wasm\" # here\n  limits {\n    log = 5\n  }\n}\n";
        let expected = text.replace(
            "  limits",
            &format!("  sha256 = \"{}\"\n  limits", digest()),
        );
        assert_eq!(pin(text, "f.hcl"), expected);
        assert_eq!(
            pin(&text.replace('\n', "\r\n"), "f.hcl"),
            expected.replace('\n', "\r\n")
        );
    }

    #[test]
    fn keeps_the_byte_order_mark() {
        let text = "\u{feff}component \"a\" {\n  path = \"a.wasm\"\n  sha256 = \"\"\n}\n";
        let expected = text.replace("\"\"", &format!("\"{}\"", digest()));
        assert_eq!(pin(text, "f.hcl"), expected);
    }

    #[test]
    fn expands_a_one_line_block() {
        let text = "component \"a\" { path = \"a.wasm\" }\n";
        let expected = format!(
            "component \"a\" {{\n  path = \"a.wasm\"\n  sha256 = \"{}\"\n}}\n",
            digest()
        );
        assert_eq!(pin(text, "f.hcl"), expected);
    }

    #[test]
    fn pins_every_json_form_of_a_block() {
        let with = |path: &str| {
            path.replace(
                "\"a.wasm\"",
                &format!("\"a.wasm\",\n      \"sha256\": \"{}\"", digest()),
            )
        };
        for text in [
            "{\n  \"component\": {\n    \"a\": {\n      \"path\": \"a.wasm\"\n    }\n  }\n}\n",
            "{\"component\": [{\"b\": {}}, {\"a\": [{\n      \"path\": \"a.wasm\"}]}]}",
            "{\"component\": {\"b\": {}}, \"component\": {\"a\": {\n      \"path\": \"a.wasm\"}}}",
        ] {
            assert_eq!(pin(text, "f.json"), with(text));
            assert_eq!(pin(&with(text), "f.json"), with(text));
        }
    }
}
