//! The `format` function, with the Go verbs for strings and numbers.
//! <https://opentofu.org/docs/language/functions/format/>

use hcl::Value;
use hcl::eval::FuncArgs;

use super::arguments::{to_number, to_text};
use super::encoding::json;

/// The largest width or precision.
const MAXIMUM_WIDTH: usize = 1024;

pub(super) fn format(arguments: FuncArgs) -> Result<Value, String> {
    let mut arguments = arguments.into_values().into_iter();
    let pattern = to_text(arguments.next().ok_or("expected a format string")?)?;
    let mut rest = pattern.as_str();
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once('%') {
        text.push_str(before);
        if let Some(after) = after.strip_prefix('%') {
            text.push('%');
            rest = after;
            continue;
        }
        let end = after.find(|character: char| character.is_ascii_alphabetic());
        let end = end.ok_or("expected a verb after %")?;
        let value = arguments
            .next()
            .ok_or("too few arguments for the format string")?;
        text.push_str(&format_value(&after[..end], &after[end..=end], value)?);
        rest = &after[end + 1..];
    }
    if arguments.next().is_some() {
        return Err("too many arguments for the format string".to_owned());
    }
    text.push_str(rest);
    Ok(text.into())
}

/// Formats one value. `options` holds the flags, width and precision that precede the verb.
fn format_value(options: &str, verb: &str, value: Value) -> Result<String, String> {
    let flags = options.len() - options.trim_start_matches(['-', '0', '+']).len();
    let (flags, size) = options.split_at(flags);
    let (width, precision) = match size.split_once('.') {
        Some((width, precision)) => (width, Some(precision)),
        None => (size, None),
    };
    let precision = precision.map(parse_size).transpose()?;
    let number = |value: &Value| to_number(value).map(|number| number.as_f64().unwrap_or_default());
    let integer = |value: &Value| {
        let integer = to_number(value)?.as_i64();
        integer.ok_or_else(|| format!("%{verb} requires an integer"))
    };
    let unsigned = |value: &Value| {
        let integer = to_number(value)?.as_u64();
        integer.ok_or_else(|| format!("%{verb} requires a non-negative integer"))
    };
    let text = match verb {
        "s" | "v" => match value {
            Value::Array(_) | Value::Object(_) if verb == "v" => json(&value)?,
            value => to_text(value)?,
        },
        "q" => json(&to_text(value)?.into())?,
        "d" => integer(&value)?.to_string(),
        "x" => format!("{:x}", unsigned(&value)?),
        "X" => format!("{:X}", unsigned(&value)?),
        "f" => format!("{:.*}", precision.unwrap_or(6), number(&value)?),
        "t" if value.is_boolean() => to_text(value)?,
        _ => return Err("unsupported verb; expected %s, %v, %q, %d, %x, %X, %f or %t".to_owned()),
    };
    let text = match precision {
        Some(precision) if verb == "s" => text.chars().take(precision).collect(),
        _ => text,
    };
    let text = match flags.contains('+') && matches!(verb, "d" | "f") && !text.starts_with('-') {
        true => format!("+{text}"),
        false => text,
    };
    let padding = parse_size(width)?.saturating_sub(text.chars().count());
    Ok(if flags.contains('-') {
        text + &" ".repeat(padding)
    } else if flags.contains('0') && matches!(verb, "d" | "f") {
        let (sign, digits) = match text.strip_prefix(['-', '+']) {
            Some(digits) => text.split_at(text.len() - digits.len()),
            None => ("", text.as_str()),
        };
        format!("{sign}{}{digits}", "0".repeat(padding))
    } else {
        " ".repeat(padding) + &text
    })
}

/// Parses a width or precision.
fn parse_size(text: &str) -> Result<usize, String> {
    let size = if text.is_empty() {
        Some(0)
    } else {
        text.parse().ok()
    };
    let size = size.filter(|size| *size <= MAXIMUM_WIDTH);
    size.ok_or_else(|| "invalid or too large width".to_owned())
}
