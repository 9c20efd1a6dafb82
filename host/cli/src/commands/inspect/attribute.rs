//! Formats the attributes of a descriptor as text and JSON.

use keyhost_policy::descriptor::{Attribute, Descriptor};
use keyhost_secrets::shown_text;
use serde_json::{Value, json};

pub(crate) fn requirement(attribute: &Attribute) -> String {
    match &attribute.default {
        Some(default) => format!("default {}", shown_text::sanitize(&default.to_string())),
        None if attribute.required => "required".to_owned(),
        None => "optional".to_owned(),
    }
}

/// All attributes of a descriptor, as a JSON array.
pub(super) fn json(descriptor: &Descriptor) -> Value {
    let attributes = descriptor.attributes.iter().map(|attribute| {
        json!({
            "name": attribute.name,
            "type": attribute.kind.to_string(),
            "required": attribute.required,
            "sensitive": attribute.kind.is_hidden(),
            "default": attribute.default,
            "description": attribute.description,
        })
    });
    attributes.collect()
}
