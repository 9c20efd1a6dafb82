//! Encoding and hash functions.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hcl::Value;
use hcl::eval::FuncArgs;
use keyhost_secrets::sha256::Digest;

use super::arguments::{strings, to_text, values};

pub(super) fn base64decode(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    let bytes = STANDARD
        // Ignore line breaks, because file contents and command output usually end in one.
        .decode(text.replace(['\r', '\n'], ""))
        .map_err(|_| "the string is not standard base64 with padding")?;
    String::from_utf8(bytes)
        .map(Value::from)
        .map_err(|_| "the decoded bytes are not UTF-8".to_owned())
}

pub(super) fn base64encode(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    Ok(STANDARD.encode(text).into())
}

pub(super) fn jsonencode(arguments: FuncArgs) -> Result<Value, String> {
    let [value] = values(arguments)?;
    json(&value).map(Value::from)
}

/// Encodes JSON as OpenTofu does: with sorted keys, HTML-safe strings and no exponents.
pub(super) fn json(value: &Value) -> Result<String, String> {
    match value {
        Value::Number(_) => to_text(value.clone()),
        Value::Array(elements) => {
            let elements: Result<Vec<_>, _> = elements.iter().map(json).collect();
            Ok(format!("[{}]", elements?.join(",")))
        }
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.iter().collect();
            fields.sort_by_key(|(name, _)| *name);
            let field = |(name, value): (&String, &Value)| Ok(quoted(name) + ":" + &json(value)?);
            let fields: Result<Vec<_>, String> = fields.into_iter().map(field).collect();
            Ok(format!("{{{}}}", fields?.join(",")))
        }
        Value::String(text) => Ok(quoted(text)),
        Value::Null | Value::Bool(_) => Ok(value.to_string()),
    }
}

fn quoted(text: &str) -> String {
    let escaped = ['<', '>', '&', '\u{2028}', '\u{2029}'];
    let text = serde_json::Value::from(text).to_string();
    escaped.iter().fold(text, |text, character| {
        let code = format!("\\u{:04x}", u32::from(*character));
        text.replace(*character, &code)
    })
}

pub(super) fn jsondecode(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    let describe = |error: serde_json::Error| {
        let (line, column) = (error.line(), error.column());
        format!("invalid JSON at line {line} column {column}")
    };
    serde_json::from_str(&text).map_err(describe)
}

pub(super) fn yamldecode(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    let options = serde_saphyr::options! {
        allow_numeric_underscores: false,
        ignore_binary_tag_for_string: true,
    };
    let value = serde_saphyr::from_str_with_options(&text, options);
    let message = "the string is not valid YAML, or has a number with too many digits";
    value.map_err(|_| message.to_owned())
}

/// The digest in hexadecimal.
pub(super) fn sha256(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    Ok(Digest::of(text.as_bytes()).to_string().into())
}
