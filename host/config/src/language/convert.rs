//! Converts the result of an expression to the type of an attribute. A numeric string that is not a
//! 64-bit integer is rounded to `f64`.

use hcl::{Number, Value};
use keyhost_policy::descriptor::AttributeType;
use serde_json::Value as Json;

use crate::parse::document::parse_bool;

/// 2^53. A 64-bit float cannot represent every integer above it.
const MAXIMUM_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;

/// Converts a value to a type. The error describes the value's actual type.
pub(crate) fn convert(value: &Value, target: AttributeType) -> Result<Json, &'static str> {
    let mismatch = type_of(value);
    match target {
        AttributeType::String | AttributeType::Passphrase | AttributeType::Key => {
            text(value).map(Json::String).ok_or(mismatch)
        }
        AttributeType::Number => {
            let number = number(value).ok_or(mismatch)?;
            json_number(&number).ok_or("a number out of range")
        }
        AttributeType::Bool => match value {
            Value::Bool(flag) => Ok(Json::Bool(*flag)),
            Value::String(text) => parse_bool(text).map(Json::Bool).ok_or("a string"),
            _ => Err(mismatch),
        },
        AttributeType::ListOfString => match value {
            Value::Array(elements) => elements
                .iter()
                .map(|element| text(element).map(Json::String))
                .collect::<Option<_>>()
                .map(Json::Array)
                .ok_or("a list with elements of another type"),
            _ => Err(mismatch),
        },
        AttributeType::MapOfString => match value {
            Value::Object(fields) => fields
                .iter()
                .map(|(name, field)| Some((name.clone(), Json::String(text(field)?))))
                .collect::<Option<_>>()
                .map(Json::Object)
                .ok_or("an object with values of another type"),
            _ => Err(mismatch),
        },
        AttributeType::Object => match value {
            Value::Object(_) => serde_json::to_value(value).map_err(|_| mismatch),
            _ => Err(mismatch),
        },
        AttributeType::KeyProvider => Err(mismatch),
    }
}

/// Converts a primitive value to a string.
pub(crate) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => format_number(number),
        Value::Bool(flag) => Some(flag.to_string()),
        _ => None,
    }
}

/// Formats a number without an exponent. Returns `None` if OpenTofu, which has more precision,
/// could produce a different string.
fn format_number(number: &Number) -> Option<String> {
    if number.is_i64() || number.is_u64() {
        return Some(number.to_string());
    }

    let float = number.as_f64().filter(|float| float.fract() != 0.0)?;
    let digits = format!("{float:e}")
        .split('e')
        .next()?
        .matches(char::is_numeric)
        .count();
    (digits <= f64::DIGITS as usize).then(|| float.to_string())
}

/// Converts a number or a numeric string to a number.
pub(super) fn number(value: &Value) -> Option<Number> {
    match value {
        Value::Number(number) => Some(*number),
        Value::String(text) => text
            .parse::<i64>()
            .map(Number::from)
            .or_else(|_| text.parse::<u64>().map(Number::from))
            .ok()
            .or_else(|| Number::from_f64(text.parse().ok()?)),
        _ => None,
    }
}

/// Converts a number to JSON. Floats without a fraction become integers, so `1e6` is 1000000.
fn json_number(number: &Number) -> Option<Json> {
    if let Some(integer) = number.as_i64() {
        return Some(integer.into());
    }
    if let Some(integer) = number.as_u64() {
        return Some(integer.into());
    }

    let float = number.as_f64()?;
    if float.fract() == 0.0 && float.abs() <= MAXIMUM_EXACT_INTEGER {
        #[allow(clippy::cast_possible_truncation)]
        return Some((float as i64).into());
    }
    serde_json::Number::from_f64(float).map(Json::Number)
}

/// Converts a list to a command line. The program must not be empty, and no word may contain NUL.
pub(super) fn command(value: &Value) -> Option<Vec<String>> {
    let words = convert(value, AttributeType::ListOfString).ok()?;
    let words: Vec<String> = serde_json::from_value(words).ok()?;
    let has_program = words.first().is_some_and(|program| !program.is_empty());
    (has_program && !words.iter().any(|word| word.contains('\0'))).then_some(words)
}

/// The bytes of a list of numbers, such as `[1, 2, 255]`.
pub(crate) fn bytes(value: &Value) -> Option<Vec<u8>> {
    value
        .as_array()?
        .iter()
        .map(|element| match element {
            Value::String(text) => text.parse().ok(),
            _ => u8::try_from(element.as_u64()?).ok(),
        })
        .collect()
}

/// The type of a value, for messages that must not show it.
pub(crate) fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "true or false",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}

#[cfg(test)]
mod tests {
    use hcl::{Value, value};
    use serde_json::json;

    use super::convert;
    use keyhost_policy::descriptor::AttributeType::{
        Bool, ListOfString, MapOfString, Number, String,
    };

    #[test]
    fn lossless_conversions_succeed() {
        for (value, target, expected) in [
            (
                value!(1234567890123456_i64),
                String,
                json!("1234567890123456"),
            ),
            (value!(true), String, json!("true")),
            (value!(1e-7), String, json!("0.0000001")),
            (value!("200000"), Number, json!(200_000)),
            (value!(1e6), Number, json!(1_000_000)),
            (value!(200000.5), Number, json!(200_000.5)),
            (value!("true"), Bool, json!(true)),
            (value!(["a", 1]), ListOfString, json!(["a", "1"])),
            (value!({ "a" = 1 }), MapOfString, json!({ "a": "1" })),
        ] {
            assert_eq!(convert(&value, target), Ok(expected));
        }
    }

    #[test]
    fn lossy_and_invalid_conversions_fail() {
        for (value, target) in [
            (Value::Null, String),
            (value!(1e21), String),
            (value!(0.30000000000000004), String),
            (value!(["a"]), String),
            (value!("x"), Number),
            (value!("inf"), Number),
            (value!(true), Number),
            (value!(1), Bool),
            (value!("yes"), Bool),
            (value!([["a"]]), ListOfString),
            (value!("a"), MapOfString),
        ] {
            assert!(convert(&value, target).is_err(), "{value} to {target}");
        }
    }
}
