//! A resource's configuration, as the client sends it.

use std::collections::HashMap;

use serde_json::{Map, Value as Json};

use super::convert::{from_json, to_json};
use crate::diagnostic::Diagnostic;
use crate::proto::tfplugin6::DynamicValue;
use crate::resources::Attribute;

/// A configuration cannot be decoded.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DecodeError {
    #[error("the configuration is neither MessagePack nor JSON")]
    Malformed,
    #[error("the configuration is not an object")]
    NotAnObject,
    #[error("attribute `{0}` has the wrong type")]
    WrongType(String),
}

impl From<DecodeError> for Vec<Diagnostic> {
    fn from(error: DecodeError) -> Self {
        let summary = "The configuration cannot be read";
        vec![Diagnostic::error(summary, error.to_string())]
    }
}

/// A decoded configuration. It keeps the original values, because the result must repeat configured
/// attributes unchanged.
pub(crate) struct Config {
    values: HashMap<String, rmpv::Value>,
    json: Map<String, Json>,
    unknown: Vec<String>,
}

impl Config {
    /// Decodes a resource's configuration.
    ///
    /// # Errors
    ///
    /// If the value is malformed or not an object, or an attribute has the wrong type.
    pub(crate) fn decode(
        value: Option<&DynamicValue>,
        attributes: &[Attribute],
    ) -> Result<Self, DecodeError> {
        let mut values = match value {
            Some(value) if !value.msgpack.is_empty() => from_msgpack(&value.msgpack, attributes)?,
            Some(value) if !value.json.is_empty() => from_json_text(&value.json, attributes)?,
            _ => return Err(DecodeError::Malformed),
        };
        let mut json = Map::new();
        let mut unknown = Vec::new();
        for attribute in attributes {
            let name = &attribute.name;
            let value = values.entry(name.clone()).or_insert(rmpv::Value::Nil);
            if is_unknown(value) {
                unknown.push(name.clone());
            } else if !value.is_nil() {
                let known = to_json(value, attribute.kind)
                    .ok_or_else(|| DecodeError::WrongType(name.clone()))?;
                json.insert(name.clone(), known);
            }
        }
        Ok(Self {
            values,
            json,
            unknown,
        })
    }

    /// The attributes that are set and known.
    pub(crate) fn known(&self) -> &Map<String, Json> {
        &self.json
    }

    /// The names of the attributes whose values are unknown, which Terraform shows as "known after
    /// apply".
    pub(crate) fn unknown(&self) -> &[String] {
        &self.unknown
    }

    /// The attribute's value as the client sent it, or null if it is not set.
    pub(super) fn as_sent(&self, name: &str) -> rmpv::Value {
        self.values.get(name).cloned().unwrap_or(rmpv::Value::Nil)
    }
}

fn from_msgpack(
    mut bytes: &[u8],
    attributes: &[Attribute],
) -> Result<HashMap<String, rmpv::Value>, DecodeError> {
    let value = rmpv::decode::read_value(&mut bytes).map_err(|_| DecodeError::Malformed)?;
    if !bytes.is_empty() {
        return Err(DecodeError::Malformed);
    }
    if matches!(value, rmpv::Value::Ext(..)) {
        let all = attributes.iter();
        return Ok(all.map(|a| (a.name.clone(), value.clone())).collect());
    }
    let rmpv::Value::Map(entries) = value else {
        return Err(DecodeError::NotAnObject);
    };
    let entry = |(name, value): (rmpv::Value, rmpv::Value)| {
        let name = name.as_str().ok_or(DecodeError::NotAnObject)?;
        Ok((name.to_owned(), value))
    };
    entries.into_iter().map(entry).collect()
}

fn from_json_text(
    text: &[u8],
    attributes: &[Attribute],
) -> Result<HashMap<String, rmpv::Value>, DecodeError> {
    let Json::Object(object) = serde_json::from_slice(text).map_err(|_| DecodeError::Malformed)?
    else {
        return Err(DecodeError::NotAnObject);
    };
    let given = attributes.iter().filter_map(|attribute| {
        let name = attribute.name.clone();
        Some(match from_json(object.get(&name)?, attribute.kind) {
            Some(value) => Ok((name, value)),
            None => Err(DecodeError::WrongType(name)),
        })
    });
    given.collect()
}

/// Whether `value` is or contains an unknown value. Terraform encodes unknown values, with or
/// without refinements, as MessagePack extensions, and uses extensions for nothing else.
fn is_unknown(value: &rmpv::Value) -> bool {
    match value {
        rmpv::Value::Ext(..) => true,
        rmpv::Value::Array(elements) => elements.iter().any(is_unknown),
        rmpv::Value::Map(entries) => entries.iter().any(|(_, value)| is_unknown(value)),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
