//! HCL's conversions between types: number and text where nothing is lost.

use hcl::{Number, Value};
use keyhost_policy::descriptor::AttributeType;
use serde_json::Value as Json;

/// Whole numbers beyond this are not exact in 64-bit floats.
const LARGEST_EXACT: f64 = 9_007_199_254_740_992.0;

/// Converts a value to a type, or says what it is instead.
pub(super) fn convert(value: &Value, wanted: AttributeType) -> Result<Json, &'static str> {
    let mismatch = type_of(value);
    match wanted {
        AttributeType::String | AttributeType::Passphrase | AttributeType::Key => {
            text(value).map(Json::String).ok_or(mismatch)
        }
        AttributeType::Number => {
            let number = number(value).ok_or(mismatch)?;
            json_number(&number).ok_or("a number out of range")
        }
        AttributeType::Bool => match value {
            Value::Bool(flag) => Ok(Json::Bool(*flag)),
            Value::String(text) if text == "1" => Ok(Json::Bool(true)),
            Value::String(text) if text == "0" => Ok(Json::Bool(false)),
            Value::String(text) => text.parse().map(Json::Bool).map_err(|_| "a string"),
            _ => Err(mismatch),
        },
        AttributeType::ListOfString => match value {
            Value::Array(elements) => {
                let texts = elements
                    .iter()
                    .map(|element| text(element).map(Json::String));
                let texts = texts.collect::<Option<_>>();
                texts
                    .map(Json::Array)
                    .ok_or("a list with elements of another type")
            }
            _ => Err(mismatch),
        },
        AttributeType::MapOfString => match value {
            Value::Object(fields) => {
                let texts = fields
                    .iter()
                    .map(|(name, field)| Some((name.clone(), Json::String(text(field)?))));
                let texts = texts.collect::<Option<_>>();
                texts
                    .map(Json::Object)
                    .ok_or("an object with values of another type")
            }
            _ => Err(mismatch),
        },
        AttributeType::Object => match value {
            Value::Object(_) => serde_json::to_value(value).map_err(|_| mismatch),
            _ => Err(mismatch),
        },
        AttributeType::KeyProvider => Err(mismatch),
    }
}

/// A value as a text, where it has one.
pub(super) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => number_text(number),
        Value::Bool(flag) => Some(flag.to_string()),
        _ => None,
    }
}

/// A number in digits, never with an exponent. `None`: OpenTofu keeps more digits, and the
/// text would be another one.
fn number_text(number: &Number) -> Option<String> {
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

/// A value as a number, where it has one.
pub(super) fn number(value: &Value) -> Option<Number> {
    match value {
        Value::Number(number) => Some(*number),
        Value::String(text) => {
            let signed = text.parse::<i64>().map(Number::from).ok();
            let whole = signed.or_else(|| text.parse::<u64>().map(Number::from).ok());
            whole.or_else(|| Number::from_f64(text.parse().ok()?))
        }
        _ => None,
    }
}

/// `1e6` is the whole number 1000000.
fn json_number(number: &Number) -> Option<Json> {
    if let Some(whole) = number.as_i64() {
        return Some(whole.into());
    }
    if let Some(whole) = number.as_u64() {
        return Some(whole.into());
    }
    let float = number.as_f64()?;
    if float.fract() == 0.0 && float.abs() <= LARGEST_EXACT {
        #[allow(clippy::cast_possible_truncation)]
        return Some((float as i64).into());
    }
    serde_json::Number::from_f64(float).map(Json::Number)
}

/// A program and its arguments.
pub(super) fn command(value: &Value) -> Option<Vec<String>> {
    let words = convert(value, AttributeType::ListOfString).ok()?;
    let words: Vec<String> = serde_json::from_value(words).ok()?;
    let is_there = words.first().is_some_and(|program| !program.is_empty());
    (is_there && !words.iter().any(|word| word.contains('\0'))).then_some(words)
}

/// The bytes of a list of numbers, such as `[1, 2, 255]`.
pub(super) fn bytes(value: &Value) -> Option<Vec<u8>> {
    let elements = value.as_array()?.iter();
    elements
        .map(|element| match element {
            Value::String(text) => text.parse().ok(),
            _ => u8::try_from(element.as_u64()?).ok(),
        })
        .collect()
}

/// The type of a value, for messages that must not show it.
pub(super) fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "true or false",
        Value::Number(number) if number_text(number).is_none() => {
            "a number with too many digits (put it in quotes)"
        }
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
    fn converts_where_nothing_is_lost() {
        for (value, wanted, expected) in [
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
            assert_eq!(convert(&value, wanted), Ok(expected));
        }
    }

    #[test]
    fn refuses_the_rest() {
        for (value, wanted) in [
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
            assert!(convert(&value, wanted).is_err(), "{value} to {wanted}");
        }
    }
}
