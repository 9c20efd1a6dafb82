//! Encodes the result of opening a resource.
//!
//! The result uses MessagePack rather than JSON, so that configured numbers round-trip exactly and
//! unknown values can be represented.

use serde_json::{Map, Value as Json};

use super::config::Config;
use super::convert::from_json;
use crate::diagnostic::Diagnostic;
use crate::proto::tfplugin6::DynamicValue;
use crate::resources::{Attribute, Role};

/// An unknown value without refinements, as go-cty encodes it: extension type 0 with one zero byte.
fn unknown() -> rmpv::Value {
    rmpv::Value::Ext(0, vec![0])
}

fn invalid_values(detail: &str) -> Vec<Diagnostic> {
    vec![Diagnostic::error(
        "The provider returned invalid values",
        detail,
    )]
}

/// Encodes every attribute. Configured ones are repeated as sent, computed ones come from `values`,
/// and the rest are null.
///
/// # Errors
///
/// If `values` does not match the schema.
pub(crate) fn encode_opened(
    attributes: &[Attribute],
    config: &Config,
    values: &Map<String, Json>,
) -> Result<DynamicValue, Vec<Diagnostic>> {
    let is_computed = |name: &str| {
        attributes
            .iter()
            .any(|a| a.role == Role::Computed && a.name == name)
    };
    if let Some(name) = values.keys().find(|name| !is_computed(name)) {
        return Err(invalid_values(&format!(
            "`{name}` is not a computed attribute of its schema"
        )));
    }
    object(attributes, |attribute| {
        let name = &attribute.name;
        match values.get(name) {
            Some(value) => from_json(value, attribute.kind).ok_or_else(|| {
                invalid_values(&format!("`{name}` does not have the type in its schema"))
            }),
            None => Ok(config.as_sent(name)),
        }
    })
}

/// Encodes the result of a deferred resource, in which all computed attributes are unknown.
///
/// # Errors
///
/// If the result cannot be encoded.
pub(crate) fn encode_deferred(
    attributes: &[Attribute],
    config: &Config,
) -> Result<DynamicValue, Vec<Diagnostic>> {
    object(attributes, |attribute| {
        Ok(match attribute.role {
            Role::Computed => unknown(),
            Role::Required | Role::Optional => config.as_sent(&attribute.name),
        })
    })
}

fn object(
    attributes: &[Attribute],
    value: impl Fn(&Attribute) -> Result<rmpv::Value, Vec<Diagnostic>>,
) -> Result<DynamicValue, Vec<Diagnostic>> {
    let entry = |a: &Attribute| value(a).map(|value| (a.name.as_str().into(), value));
    let entries: Vec<_> = attributes.iter().map(entry).collect::<Result<_, _>>()?;
    let mut msgpack = Vec::new();
    rmpv::encode::write_value(&mut msgpack, &rmpv::Value::Map(entries))
        .map_err(|_| invalid_values("the values exceed the message size limit"))?;
    Ok(DynamicValue {
        msgpack,
        json: Vec::new(),
    })
}
