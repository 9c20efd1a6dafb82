//! Encoding functions.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hcl::Value;
use hcl::eval::FuncArgs;

use super::arguments::{strings, to_text, values};
use super::exact::{check_size, unsupported};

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

/// Encodes for a query string, where a space is `+`.
pub(super) fn urlencode(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    let encode = |byte: u8| match byte {
        b' ' => "+".to_owned(),
        _ if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) => char::from(byte).into(),
        _ => format!("%{byte:02X}"),
    };
    Ok(text.bytes().map(encode).collect::<String>().into())
}

pub(super) fn urldecode(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    let text = text.replace('+', " ");
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let (digits, rest) = part.split_at_checked(2).ok_or("invalid escape")?;
        bytes.extend(hex::decode(digits).map_err(|_| "invalid escape")?);
        bytes.extend(rest.bytes());
    }
    let text = String::from_utf8(bytes).map_err(|_| unsupported("bytes that are not UTF-8"))?;
    Ok(text.into())
}

/// Whether an encoding is UTF-16LE, as opposed to UTF-8.
fn is_utf16(encoding: &str) -> Result<bool, String> {
    match encoding.to_ascii_uppercase().as_str() {
        "UTF-8" => Ok(false),
        "UTF-16LE" => Ok(true),
        _ => Err(unsupported("encodings other than UTF-8 and UTF-16LE")),
    }
}

pub(super) fn textencodebase64(arguments: FuncArgs) -> Result<Value, String> {
    let [text, encoding] = strings(arguments)?;
    let bytes = match is_utf16(&encoding)? {
        true => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        false => text.into_bytes(),
    };
    Ok(STANDARD.encode(bytes).into())
}

pub(super) fn textdecodebase64(arguments: FuncArgs) -> Result<Value, String> {
    let [text, encoding] = strings(arguments)?;
    let bytes = STANDARD.decode(text.replace(['\r', '\n'], ""));
    let bytes = bytes.map_err(|_| unsupported("anything but standard base64 with padding"))?;
    let text = match (is_utf16(&encoding)?, bytes.as_chunks()) {
        (true, (pairs, [])) => {
            let units = pairs.iter().copied().map(u16::from_le_bytes);
            char::decode_utf16(units).map(Result::ok).collect()
        }
        (true, _) => None,
        (false, _) => String::from_utf8(bytes).ok(),
    };
    let text = text.filter(|text| !text.contains(['\u{feff}', '\u{fffd}', '\u{fffe}']));
    text.map(Value::from)
        .ok_or_else(|| unsupported("invalid text or byte order marks"))
}

/// Decodes a header and rows. Fields in quotes are not supported.
pub(super) fn csvdecode(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    if text.lines().any(|line| line.contains(['"', '\r'])) {
        return Err(unsupported("quotes or carriage returns in a field"));
    }
    let mut lines = text.lines().filter(|line| !line.is_empty());
    let header = lines.next().ok_or("the header is missing")?;
    check_size(header.len().saturating_mul(lines.clone().count()))?;
    let names: Vec<_> = header.split(',').collect();
    if BTreeSet::from_iter(&names).len() != names.len() {
        return Err("the header repeats a name".to_owned());
    }
    let row = |line: &str| {
        let fields = names.iter().zip(line.split(','));
        let fields = fields.map(|(name, field)| ((*name).to_owned(), field.into()));
        (line.split(',').count() == names.len()).then(|| Value::Object(fields.collect()))
    };
    let rows: Option<Vec<_>> = lines.map(row).collect();
    Ok(rows
        .ok_or("a row differs from the header in length")?
        .into())
}
