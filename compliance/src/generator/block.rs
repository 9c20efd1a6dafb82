//! A configuration block as a user writes it, without the defaults.

use std::collections::BTreeMap;

use keyhost_config::template::quote;
use keyhost_policy::descriptor::{Attribute, AttributeType, Descriptor};
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::shown_text;
use serde_json::Value;

use crate::subject::{Keys, Settings};

/// The attributes that a block sets. A secret is a string, and a reference to a key provider is
/// that provider's key in hexadecimal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct TrialBlock(BTreeMap<String, Value>);

impl TrialBlock {
    /// The block that decodes to `settings`.
    pub(crate) fn of(settings: &Settings, descriptor: &Descriptor) -> Self {
        let plain = settings
            .attributes
            .iter()
            .filter(|(name, value)| {
                descriptor.attribute(name).is_some_and(|attribute| {
                    !attribute.kind.is_hidden() && attribute.default.as_ref() != Some(*value)
                })
            })
            .map(|(name, value)| (name.clone(), value.clone()));
        let secrets = settings
            .secrets
            .iter()
            .map(|(name, text)| (name.clone(), String::from_utf8_lossy(text).into()));
        let keys = settings
            .keys
            .iter()
            .map(|(name, keys)| (name.clone(), hex::encode(&keys.encryption_key).into()));

        Self(plain.chain(secrets).chain(keys).collect())
    }

    /// Decodes the block for a component, which may be another release than it was written for.
    pub(crate) fn settings(&self, descriptor: &Descriptor) -> Result<Settings, String> {
        if let Some(name) = self
            .names()
            .find(|name| descriptor.attribute(name).is_none())
        {
            return Err(format!("there is no attribute `{name}`"));
        }

        let mut settings = Settings::default();
        for attribute in &descriptor.attributes {
            let name = attribute.name.clone();
            let kind = attribute.kind;
            match (self.value(attribute), kind) {
                (None, _) if attribute.required => return Err(format!("`{name}` is required")),
                (None, _) => {}
                (Some(Value::String(text)), AttributeType::KeyProvider) => {
                    let key = hex::decode(text).unwrap_or_default();
                    let keys = Keys {
                        decryption_key: Some(key.clone()),
                        encryption_key: key,
                    };
                    settings.keys.push((name, keys));
                }
                (Some(Value::String(text)), _) if kind.is_hidden() => {
                    settings.secrets.push((name, text.clone().into_bytes()));
                }
                (Some(value), _) if kind.accepts(value) => {
                    settings.attributes.insert(name, value.clone());
                }
                (Some(_), _) => return Err(format!("`{name}` must be {kind}")),
            }
        }

        Ok(settings)
    }

    /// The names of the attributes that the block sets.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The value that the block sets.
    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }

    /// The value that the block sets, or else the default.
    pub(crate) fn value<'a>(&'a self, attribute: &'a Attribute) -> Option<&'a Value> {
        self.get(&attribute.name).or(attribute.default.as_ref())
    }

    /// A copy in which an attribute has this value, or is not set.
    pub(crate) fn with(&self, attribute: &Attribute, value: Option<&Value>) -> Self {
        let mut block = self.clone();
        match value.filter(|value| attribute.default.as_ref() != Some(value)) {
            Some(value) => block.0.insert(attribute.name.clone(), value.clone()),
            None => block.0.remove(&attribute.name),
        };
        block
    }

    /// Sets an attribute even to its default, which another release may not share.
    pub(crate) fn set(&mut self, name: &str, value: Option<Value>) {
        if let Some(value) = value {
            self.0.insert(name.to_owned(), value);
        }
    }

    /// The attributes in which two blocks differ.
    pub(crate) fn differences<'a>(
        &self,
        other: &Self,
        attributes: &'a [Attribute],
    ) -> Vec<&'a Attribute> {
        attributes
            .iter()
            .filter(|attribute| self.value(attribute) != other.value(attribute))
            .collect()
    }

    /// A measure by which the simplest block is the smallest.
    pub(crate) fn size(&self) -> (usize, usize) {
        let lengths = self.0.values().map(|value| value.to_string().len());
        (self.0.len(), lengths.sum())
    }

    /// The block as HCL, safe to print.
    pub(crate) fn hcl(&self, kind: PluginKind, descriptor: &Descriptor) -> String {
        let name = match kind {
            PluginKind::CredentialsHelper => "",
            _ => " \"test\"",
        };

        let mut text = format!("{} \"{}\"{name} {{\n", kind.block(), descriptor.id);
        for attribute in &descriptor.attributes {
            if self.0.contains_key(&attribute.name) {
                text += &format!("  {}\n", self.assignment(attribute));
            }
        }
        text + "}"
    }

    /// An attribute and its value as HCL, safe to print.
    pub(crate) fn assignment(&self, attribute: &Attribute) -> String {
        let name = &attribute.name;
        shown_text::sanitize(&match (self.value(attribute), attribute.kind) {
            (None, _) => format!("no {name}"),
            (Some(_), AttributeType::KeyProvider) => format!("{name} = key_provider.test.{name}"),
            (Some(value), _) => format!("{name} = {}", expression(value)),
        })
    }
}

/// A test secret for an attribute. It differs for each attribute and `variant`, and is valid as a
/// passphrase and as a key.
pub(crate) fn made_up_secret(name: &str, variant: u8) -> Value {
    let digest = Digest::of(&[name.as_bytes(), &[variant]].concat());
    digest.to_string().into()
}

fn expression(value: &Value) -> String {
    match value {
        Value::String(text) => quote(text),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(expression).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Object(map) if !map.is_empty() => {
            let entries: Vec<_> = map
                .iter()
                .map(|(key, value)| format!("{} = {}", quote(key), expression(value)))
                .collect();
            format!("{{ {} }}", entries.join(", "))
        }
        other => other.to_string(),
    }
}
