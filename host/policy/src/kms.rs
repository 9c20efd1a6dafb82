//! The record that a KMS component describes and the operator approves.

use serde_json::Value;

/// The interface that a KMS component exports, without its version.
pub const EXPORT: &str = "keyhost:plugin/kms-provider";

/// The world of KMS components.
pub const WORLD: &str = "kms-provider-plugin";

/// Where and how a data key is sent. `wit/kms-provider.wit` defines the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Service {
    /// The URL that receives the data key.
    pub wrap_url: String,
    /// The URL that returns it. It may contain one `{version}` segment.
    pub unwrap_url: String,
    /// The authentication scheme.
    pub authentication: String,
    /// The fields of the wrap request, apart from the data key.
    pub wrap_fields: Vec<(String, String)>,
    /// The fields that an unwrap request may contain.
    pub unwrap_field_names: Vec<String>,
    /// The field that holds the data key.
    pub key_field: String,
    /// The encoding of the data key.
    pub encoding: String,
    /// Whether the unwrap response is nested under `data`.
    pub nested: bool,
    /// Whether the endpoints work only with symmetric keys.
    pub symmetric: bool,
}

impl Service {
    /// The record as the attributes of a `kms` block. Fields are sorted, because their
    /// order has no meaning.
    pub fn attributes(&self) -> Vec<(&'static str, Value)> {
        let (mut fields, mut names) = (self.wrap_fields.clone(), self.unwrap_field_names.clone());
        fields.sort();
        names.sort();
        vec![
            ("wrap_url", self.wrap_url.as_str().into()),
            ("unwrap_url", self.unwrap_url.as_str().into()),
            ("authentication", self.authentication.as_str().into()),
            ("wrap_fields", fields.into_iter().collect()),
            ("unwrap_fields", names.into()),
            ("key_field", self.key_field.as_str().into()),
            ("encoding", self.encoding.as_str().into()),
            ("nested", self.nested.into()),
            ("symmetric", self.symmetric.into()),
        ]
    }

    /// The names of the attributes in which two records differ.
    pub fn differences(&self, other: &Self) -> Vec<&'static str> {
        let pairs = self.attributes().into_iter().zip(other.attributes());
        pairs.filter(|(a, b)| a != b).map(|(a, _)| a.0).collect()
    }
}
