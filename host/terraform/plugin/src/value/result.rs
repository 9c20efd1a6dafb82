//! The object that opening a resource gives to the client.
//!
//! In MessagePack, not in JSON: a number that was configured comes back with all
//! its digits, and an unknown value can be said.

use serde_json::{Map, Value as Json};

use super::config::Config;
use super::convert::from_json;
use crate::diagnostic::Diagnostic;
use crate::proto::tfplugin6::DynamicValue;
use crate::resources::{Attribute, Role};

/// An unknown value without anything known about it: in the bytes that go-cty has for
/// it, an extension of type 0 with one zero.
fn unknown() -> rmpv::Value {
    rmpv::Value::Ext(0, vec![0])
}

/// What is wrong with the values that a program gave.
fn wrong(detail: &str) -> Vec<Diagnostic> {
    vec![Diagnostic::error(
        "The provider returned invalid values",
        detail,
    )]
}

/// Every attribute: what is configured as it came, what is computed from `values`,
/// the rest null.
///
/// # Errors
///
/// When `values` does not agree with the schema.
pub(crate) fn opened(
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
        return Err(wrong(&format!(
            "`{name}` is not a computed attribute of its schema"
        )));
    }
    object(attributes, |attribute| {
        let name = &attribute.name;
        match values.get(name) {
            Some(value) => from_json(value, attribute.kind)
                .ok_or_else(|| wrong(&format!("`{name}` does not have the type in its schema"))),
            None => Ok(config.as_sent(name)),
        }
    })
}

/// The object of a deferred resource: all that is not configured is unknown.
///
/// # Errors
///
/// When it cannot be encoded.
pub(crate) fn undecided(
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
        .map_err(|_| wrong("the values exceed the message size limit"))?;
    Ok(DynamicValue {
        msgpack,
        json: Vec::new(),
    })
}
