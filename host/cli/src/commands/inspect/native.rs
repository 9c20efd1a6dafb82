//! The output of `inspect` for the native key providers, which are built into keyhost.

use keyhost_policy::descriptor::Descriptor;
use serde_json::{Value, json};

use super::attribute::{self, requirement};

pub(super) fn text(descriptor: &Descriptor) -> String {
    let (id, version) = (&descriptor.id, &descriptor.version);
    let mut text = format!(
        "key provider {id}, version {version}\nbuilt into keyhost, runs outside the sandbox\nattributes\n"
    );
    let names = descriptor
        .attributes
        .iter()
        .map(|attribute| attribute.name.len());
    let width = names.max().unwrap_or(0);
    for attribute in &descriptor.attributes {
        let (name, kind) = (&attribute.name, attribute.kind);
        let (requirement, description) = (requirement(attribute), &attribute.description);
        text += &format!("  {name:width$}  {kind}; {requirement}. {description}\n");
    }
    text
}

pub(super) fn json(descriptor: &Descriptor) -> Value {
    json!({
        "kind": "key_provider",
        "id": descriptor.id,
        "version": descriptor.version,
        "attributes": attribute::json(descriptor),
    })
}
