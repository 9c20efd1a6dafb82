//! Converts between JSON and MessagePack, according to the attribute's type.
//!
//! Terraform's `object-wire-format.md` defines the encoding. Numbers without an exact binary
//! representation are sent as decimal strings.

use serde_json::{Number, Value as Json};

use crate::resources::AttributeType;

/// Converts a known value to JSON, or returns `None` if it is not of type `kind`. Nil is valid for
/// every type.
pub(super) fn to_json(value: &rmpv::Value, kind: AttributeType) -> Option<Json> {
    let element = |value| to_json(value, AttributeType::String);
    match (kind, value) {
        (_, rmpv::Value::Nil) => Some(Json::Null),
        (AttributeType::String, _) => value.as_str().map(Json::from),
        (AttributeType::Bool, rmpv::Value::Boolean(value)) => Some(Json::Bool(*value)),
        (AttributeType::Number, _) => number(value).map(Json::Number),
        (AttributeType::ListOfString, rmpv::Value::Array(elements)) => {
            elements.iter().map(element).collect()
        }
        (AttributeType::MapOfString, rmpv::Value::Map(entries)) => entries
            .iter()
            .map(|(key, value)| Some((key.as_str()?, element(value)?)))
            .collect(),
        _ => None,
    }
}

fn number(value: &rmpv::Value) -> Option<Number> {
    match value {
        rmpv::Value::Integer(integer) => integer
            .as_u64()
            .map(Number::from)
            .or_else(|| integer.as_i64().map(Number::from)),
        rmpv::Value::F32(float) => Number::from_f64((*float).into()),
        rmpv::Value::F64(float) => Number::from_f64(*float),
        // A decimal string is converted exactly if it fits an `i64`. Otherwise use the nearest
        // `f64`, because a JSON `Number` does not have arbitrary precision.
        rmpv::Value::String(decimal) => {
            let decimal = decimal.as_str()?;
            let integer = decimal.parse::<i64>().map(Number::from);
            integer
                .ok()
                .or_else(|| decimal.parse().ok().and_then(Number::from_f64))
        }
        _ => None,
    }
}

/// Converts JSON to MessagePack, or returns `None` if it is not of type `kind`. Null is valid for
/// every type.
pub(super) fn from_json(value: &Json, kind: AttributeType) -> Option<rmpv::Value> {
    let element = |value| from_json(value, AttributeType::String);
    match (kind, value) {
        (_, Json::Null) => Some(rmpv::Value::Nil),
        (AttributeType::String, Json::String(value)) => Some(value.as_str().into()),
        (AttributeType::Bool, Json::Bool(value)) => Some((*value).into()),
        (AttributeType::Number, Json::Number(number)) => {
            let integer = number.as_u64().map(rmpv::Value::from);
            integer
                .or_else(|| number.as_i64().map(rmpv::Value::from))
                .or_else(|| number.as_f64().map(rmpv::Value::from))
        }
        (AttributeType::ListOfString, Json::Array(elements)) => {
            let elements = elements.iter().map(element).collect::<Option<_>>();
            elements.map(rmpv::Value::Array)
        }
        (AttributeType::MapOfString, Json::Object(entries)) => {
            let entries = entries.iter();
            let entries = entries.map(|(key, value)| Some((key.as_str().into(), element(value)?)));
            entries.collect::<Option<_>>().map(rmpv::Value::Map)
        }
        _ => None,
    }
}
