//! Reads and edits the metadata entries of an encrypted state. An entry can be at the top level of
//! `meta`, or nested in the entry of an `external` key provider.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

pub(crate) const TEAM_ENTRY: &str = "key_provider.team.main";
pub(crate) const RECOVERY_ENTRY: &str = "keyhost.recovery";

#[derive(Default)]
pub(crate) struct Envelope(Value);

impl Envelope {
    pub(crate) fn parse(state: &[u8]) -> Self {
        Self(serde_json::from_slice(state).unwrap_or_default())
    }

    pub(crate) fn to_json(&self) -> String {
        self.0.to_string()
    }

    pub(crate) fn payload(&self) -> Vec<u8> {
        decode(&self.0["encrypted_data"])
    }

    /// Returns every copy of an entry: at the top level, and inside `external` providers' entries.
    pub(crate) fn entries(&self, name: &str) -> Vec<String> {
        let meta = self.0["meta"].as_object().into_iter().flatten();
        let copy = |(key, entry): (&String, &Value)| {
            if key == name {
                String::from_utf8(decode(entry)).ok()
            } else {
                Some(parse(entry).pointer(&nested(name))?.as_str()?.to_owned())
            }
        };
        meta.filter_map(copy).collect()
    }

    /// Replaces the metadata entry `name`, both at the top level and inside `external`
    /// providers' entries.
    pub(crate) fn replace(&mut self, name: &str, contents: &str) {
        for (key, entry) in self.0["meta"].as_object_mut().into_iter().flatten() {
            let mut external = parse(entry);
            if key == name {
                *entry = STANDARD.encode(contents).into();
            } else if let Some(copy) = external.pointer_mut(&nested(name)) {
                *copy = contents.into();
                *entry = STANDARD.encode(external.to_string()).into();
            }
        }
    }
}

/// Decodes a base64 string. Returns an empty vector for any other value.
pub(crate) fn decode(value: &Value) -> Vec<u8> {
    STANDARD
        .decode(value.as_str().unwrap_or_default())
        .unwrap_or_default()
}

fn parse(entry: &Value) -> Value {
    serde_json::from_slice(&decode(entry)).unwrap_or_default()
}

/// The JSON pointer to the entry `name` inside an `external` provider's entry.
fn nested(name: &str) -> String {
    format!("/external_data/metadata/{name}")
}
