//! What ephemeral resources are asked for.

use keyhost_policy::descriptor::{AttributeType, Output};
use keyhost_policy::limits::Limit;
use keyhost_secrets::shown_text::fit;
use serde_json::{Map, Value};
use wasmtime::Store;
use wasmtime::component::Instance;

use super::component::{Answered, Component, Given};
use super::error::CallError;
use crate::bindings::ephemeral_resource::EphemeralResource;
use crate::bindings::ephemeral_resource::exports::keyhost::plugin::ephemeral_resource as guest;
use crate::call_state::State;
use crate::derivation::Text;

pub use guest::Lease;

/// A piece of a secret text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// Public text.
    Public(String),
    /// A text that the host makes.
    Secret(Text),
}

/// What `open` gave, not yet held against what the component declares.
#[derive(Clone, Debug)]
pub struct Opened {
    /// The values that are not secret.
    pub values: Map<String, Value>,
    /// The secret texts, by name.
    pub secrets: Vec<(String, Vec<Part>)>,
    /// The lease.
    pub lease: Lease,
}

/// The values that a component declares.
pub(super) fn outputs(
    instance: &Instance,
    store: &mut Store<State>,
) -> wasmtime::Result<Vec<Output>> {
    let plugin = EphemeralResource::new(&mut *store, instance)?;
    let outputs = plugin
        .keyhost_plugin_ephemeral_resource()
        .call_outputs(store)?;
    let outputs = outputs.into_iter().map(|output| Output {
        name: fit(&output.name),
        kind: match output.kind {
            guest::OutputType::String | guest::OutputType::SecretText => AttributeType::String,
            guest::OutputType::Number => AttributeType::Number,
            guest::OutputType::Bool => AttributeType::Bool,
            guest::OutputType::ListOfString => AttributeType::ListOfString,
            guest::OutputType::MapOfString => AttributeType::MapOfString,
        },
        is_secret: output.kind == guest::OutputType::SecretText,
        description: fit(&output.description),
    });
    Ok(outputs.collect())
}

impl Component {
    /// Makes the values and begins a lease. Times are in seconds since 1970.
    pub fn open(&self, given: &Given, now: u64) -> Result<Answered<Opened>, CallError> {
        self.call(&self.sandbox, |instance, store| {
            let keys = given.keys(store)?;
            let plugin = EphemeralResource::new(&mut *store, instance)?;
            let resource = plugin.keyhost_plugin_ephemeral_resource();
            let opened = resource.call_open(&mut *store, &given.text(), &keys, now)?;
            let opened = opened.map_err(CallError::failure)?;
            let mut secrets = Vec::new();
            for (name, parts) in opened.secrets {
                let parts = parts.into_iter().map(|part| {
                    Ok(match part {
                        guest::Part::Text(text) => Part::Public(text),
                        guest::Part::Secret(secret) => {
                            Part::Secret(store.data_mut().table.delete(secret)?)
                        }
                    })
                });
                secrets.push((name, parts.collect::<wasmtime::Result<_>>()?));
            }
            let length = opened.values.len() as u64;
            store.data_mut().meter.check(Limit::Metadata, length)?;
            let Ok(Value::Object(values)) = serde_json::from_str(&opened.values) else {
                let breach = "`values` is not a JSON object".to_owned();
                return Err(CallError::contract(breach).into());
            };
            Ok(Opened {
                values,
                secrets,
                lease: checked(opened.lease, store)?,
            })
        })
    }

    /// Extends a lease.
    pub fn renew(&self, private: &str, now: u64) -> Result<Lease, CallError> {
        let renewed = self.call(&self.sandbox, |instance, store| {
            let plugin = EphemeralResource::new(&mut *store, instance)?;
            let resource = plugin.keyhost_plugin_ephemeral_resource();
            let renewed = resource.call_renew(&mut *store, private, now)?;
            checked(renewed.map_err(CallError::failure)?, store)
        })?;
        Ok(renewed.answer)
    }

    /// Ends a lease.
    pub fn close(&self, private: &str) -> Result<(), CallError> {
        self.call(&self.sandbox, |instance, store| {
            let plugin = EphemeralResource::new(&mut *store, instance)?;
            let resource = plugin.keyhost_plugin_ephemeral_resource();
            let closed = resource.call_close(store, private)?;
            Ok(closed.map_err(CallError::failure)?)
        })
        .map(drop)
    }
}

/// Refuses a lease whose notes are too long to be kept.
fn checked(lease: Lease, store: &mut Store<State>) -> wasmtime::Result<Lease> {
    let meter = &mut store.data_mut().meter;
    meter.check(Limit::Metadata, lease.private.len() as u64)?;
    Ok(lease)
}
