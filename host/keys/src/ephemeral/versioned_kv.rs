//! Completes the outputs of `openbao-lease` for a secret in a KV version 2 engine.
//!
//! That engine nests a secret's fields one level deeper than the component looks. The host makes up
//! for this, because changing the component would break its users' pins.

use std::collections::BTreeMap;

use keyhost_sandbox::plugins::component::Component;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use serde_json::value::RawValue;

/// A JSON object whose values are borrowed, so that unused secrets are not copied.
type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// Whether the component is the bundled `openbao-lease`, or a copy of it.
pub(super) fn applies_to(component: &Component) -> bool {
    keyhost_components::named("openbao-lease")
        .is_some_and(|bundled| Digest::of(bundled.bytes) == component.contents().digest)
}

/// Sets each empty output to the secret's string of the same name.
pub(super) fn fill(outputs: &mut [(String, Secret)]) {
    let Some((_, response)) = outputs.iter().find(|(name, _)| name == "response").cloned() else {
        return;
    };
    let Some(fields) = secret_fields(response.expose()) else {
        return;
    };

    for (name, output) in outputs {
        if output.is_empty()
            && let Some(field) = fields.get(name)
            && let Ok(text) = serde_json::from_str::<String>(field.get())
        {
            *output = Secret::from(text);
        }
    }
}

/// The secret's fields, or `None` if the response is from another engine.
fn secret_fields(response: &[u8]) -> Option<Fields<'_>> {
    let response: Fields<'_> = serde_json::from_slice(response).ok()?;
    let version = object(&response, "data")?;
    object(&version, "metadata").and(object(&version, "data"))
}

fn object<'a>(parent: &Fields<'a>, name: &str) -> Option<Fields<'a>> {
    serde_json::from_str(parent.get(name)?.get()).ok()
}
