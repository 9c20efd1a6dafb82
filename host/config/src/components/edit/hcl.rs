//! Edits HCL by replacing spans of text. Printing the syntax tree would change escapes and
//! line endings elsewhere in the file.

use std::ops::Range;

use hcl_edit::structure::{Block, Body};
use hcl_edit::{Ident, Span as _};
use serde_json::Value;

/// Each recursive call follows one preparatory edit, after which the spans are stale.
pub(super) fn set(
    text: &str,
    name: &str,
    nested: Option<&str>,
    attribute: &str,
    value: &Value,
) -> Option<String> {
    let retry = |text: String| set(&text, name, nested, attribute, value);
    let body: Body = text.parse().ok()?;
    let Some(mut block) = component(&body, name) else {
        return retry(append_component(text, name));
    };
    if let Some(nested) = nested {
        match block.body.get_blocks(nested).next() {
            Some(inner) => block = inner,
            None => return retry(append(text, block, &format!("{nested} {{}}"))?),
        }
    }
    let value = literal(
        value,
        &format!("{}  ", indentation(text, block.span()?.start)),
    );
    match block.body.get_attribute(attribute) {
        Some(existing) => Some(replace(text, existing.value.span()?, &value)),
        None => append(text, block, &format!("{attribute} = {value}")),
    }
}

pub(super) fn remove(text: &str, name: &str, item: &str) -> Option<String> {
    let body: Body = text.parse().ok()?;
    let span = component(&body, name).and_then(|block| match block.body.get_attribute(item) {
        Some(attribute) => attribute.span(),
        None => block.body.get_blocks(item).next()?.span(),
    });
    let Some(mut span) = span else {
        return Some(text.to_owned());
    };
    let before = line_before(text, span.start);
    let after = text[span.end..].split_inclusive('\n').next()?;
    if before.trim().is_empty() && after.trim().is_empty() {
        span = span.start - before.len()..span.end + after.len();
    }
    Some(replace(text, span, ""))
}

fn component<'a>(body: &'a Body, name: &str) -> Option<&'a Block> {
    body.get_blocks("component")
        .find(|block| block.has_exact_labels(&[name]))
}

fn append_component(text: &str, name: &str) -> String {
    let separator = match text {
        "" => "",
        _ if text.ends_with('\n') => "\n",
        _ => "\n\n",
    };
    let block = format!("{separator}component \"{name}\" {{}}\n");
    replace(text, text.len()..text.len(), &block)
}

/// Adds a line before a block's closing brace. A one-line block becomes a multi-line block.
fn append(text: &str, block: &Block, line: &str) -> Option<String> {
    let span = block.span()?;
    let indent = indentation(text, span.start);
    let brace = text[..span.end].rfind('}')?;
    let end = text[..brace].trim_end().len();
    let edited = replace(text, end..brace, &format!("\n{indent}  {line}\n{indent}"));
    match block.body.attributes().next() {
        Some(attribute) if block.body.prefer_oneline() => {
            let start = attribute.span()?.start;
            let space = text[..start].trim_end().len()..start;
            Some(replace(&edited, space, &format!("\n{indent}  ")))
        }
        _ => Some(edited),
    }
}

fn indentation(text: &str, offset: usize) -> &str {
    let line = line_before(text, offset);
    &line[..line.len() - line.trim_start().len()]
}

fn line_before(text: &str, offset: usize) -> &str {
    text[..offset].rsplit('\n').next().unwrap_or_default()
}

/// Replaces a span, using the file's line endings in the new text.
fn replace(text: &str, span: Range<usize>, new: &str) -> String {
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    [
        &text[..span.start],
        &new.replace('\n', newline),
        &text[span.end..],
    ]
    .concat()
}

/// Formats a value whose line starts with `indent`. JSON scalars are valid HCL.
fn literal(value: &Value, indent: &str) -> String {
    let inner = format!("{indent}  ");
    match value {
        Value::Array(items) if items.iter().any(Value::is_object) => {
            let lines = items
                .iter()
                .map(|item| format!("{inner}{},\n", literal(item, &inner)));
            format!("[\n{}{indent}]", lines.collect::<String>())
        }
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(|item| literal(item, indent)).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Object(map) if !map.is_empty() => {
            let width = map
                .keys()
                .map(|key| object_key(key).len())
                .max()
                .unwrap_or(0);
            let lines = map.iter().map(|(key, item)| {
                format!(
                    "{inner}{:width$} = {}\n",
                    object_key(key),
                    literal(item, &inner)
                )
            });
            format!("{{\n{}{indent}}}", lines.collect::<String>())
        }
        _ => value.to_string(),
    }
}

fn object_key(key: &str) -> String {
    let is_keyword = matches!(key, "for" | "true" | "false" | "null");
    match Ident::try_new(key).is_ok() && !is_keyword {
        true => key.to_owned(),
        false => Value::from(key).to_string(),
    }
}
