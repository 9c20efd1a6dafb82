//! `format` and `formatlist`, with the Go verbs for strings and numbers.
//! <https://opentofu.org/docs/language/functions/format/>

use hcl::Value;
use hcl::eval::FuncArgs;

use super::arguments::{to_number, to_text};
use super::encoding::json;
use super::exact::{check_size, unsupported};

/// The largest width or precision.
const MAXIMUM_WIDTH: usize = 1024;

pub(super) fn format(arguments: FuncArgs) -> Result<Value, String> {
    let (pattern, arguments) = arguments.split_first().ok_or("expected a format string")?;
    fill(&to_text(pattern.clone())?, arguments.iter().cloned()).map(Value::from)
}

/// Formats once for each element of the lists among the arguments.
pub(super) fn formatlist(arguments: FuncArgs) -> Result<Value, String> {
    let (pattern, arguments) = arguments.split_first().ok_or("expected a format string")?;
    let pattern = to_text(pattern.clone())?;
    let is_plain = |verb: &str| {
        let unpadded = verb.trim_start_matches(|it: char| it.is_ascii_digit());
        verb.starts_with(['s', 'q']) || unpadded.starts_with('d') && !verb.starts_with("00")
    };
    if !pattern.replace("%%", "").split('%').skip(1).all(is_plain) {
        return Err(unsupported("verbs other than %s, %q and %d"));
    }
    let mut lengths = arguments.iter().filter_map(Value::as_array).map(Vec::len);
    let length = lengths.next().unwrap_or(1);
    if lengths.any(|other| other != length) {
        return Err("the lists differ in length".to_owned());
    }
    let (mut texts, mut size) = (Vec::new(), 0);
    for index in 0..length {
        let row = arguments
            .iter()
            .map(|it| it.as_array().map_or(it, |list| &list[index]));
        let text = fill(&pattern, row.cloned());
        let text = text.map_err(|cause| unsupported(&format!("these arguments: {cause}")))?;
        size += text.len();
        check_size(size)?;
        texts.push(text);
    }
    Ok(texts.into())
}

fn fill(pattern: &str, mut arguments: impl Iterator<Item = Value>) -> Result<String, String> {
    let mut rest = pattern;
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
    Ok(text)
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
