//! Constructors for attributes.

use serde_json::Value;

use crate::{Attribute, AttributeType};

impl Attribute {
    /// An optional attribute without a default.
    pub fn new(name: &str, kind: AttributeType, description: &str) -> Self {
        Self {
            name: name.to_owned(),
            kind,
            required: false,
            default: None,
            description: description.to_owned(),
        }
    }

    /// An optional string.
    pub fn string(name: &str, description: &str) -> Self {
        Self::new(name, AttributeType::String, description)
    }

    /// An optional passphrase.
    pub fn passphrase(name: &str, description: &str) -> Self {
        Self::new(name, AttributeType::Passphrase, description)
    }

    /// An optional key in hexadecimal.
    pub fn key(name: &str, description: &str) -> Self {
        Self::new(name, AttributeType::Key, description)
    }

    /// An optional reference to a key provider.
    pub fn key_provider(name: &str, description: &str) -> Self {
        Self::new(name, AttributeType::KeyProvider, description)
    }

    /// Makes the attribute required.
    pub fn required(self) -> Self {
        Self {
            required: true,
            ..self
        }
    }

    /// Sets the default value.
    pub fn with_default(self, value: impl Into<Value>) -> Self {
        Self {
            default: Some(value.into().to_string()),
            ..self
        }
    }
}
