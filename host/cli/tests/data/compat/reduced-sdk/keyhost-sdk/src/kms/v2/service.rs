//! The description of a KMS service's wrap and unwrap requests.

use std::collections::BTreeMap;

use serde::Serialize;

use super::Authentication;

/// The wrap and unwrap requests, as the operator approves them with `keyhost pin`.
#[derive(Clone, Debug, Serialize)]
#[must_use]
pub struct Service {
    wrap_url: String,
    unwrap_url: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    wrap_fields: BTreeMap<String, FieldValue>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    fixed_unwrap_fields: BTreeMap<String, FieldValue>,
    unwrap_fields: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<String, String>,
    symmetric: bool,
    /// The optional properties whose values are strings.
    #[serde(flatten)]
    properties: BTreeMap<&'static str, String>,
}

impl Service {
    /// Describes the most common KMS API: wrap sends the data key as base64 in `plaintext`, and
    /// unwrap sends `ciphertext`. The two URLs may differ only in the verb and `{version}`.
    pub fn new(wrap_url: impl Into<String>, unwrap_url: impl Into<String>) -> Self {
        Self {
            wrap_url: wrap_url.into(),
            unwrap_url: unwrap_url.into(),
            wrap_fields: BTreeMap::new(),
            fixed_unwrap_fields: BTreeMap::new(),
            unwrap_fields: vec!["ciphertext".to_owned()],
            headers: BTreeMap::new(),
            symmetric: false,
            properties: BTreeMap::new(),
        }
    }

    /// Sends a field with both requests, so that stored metadata cannot change it. Use this for
    /// the key's ID, the algorithm and associated data.
    pub fn with_field(self, name: &str, value: impl Into<FieldValue>) -> Self {
        self.with_field_pair(name, name, value)
    }

    /// Like [`with_field`](Self::with_field), if there is a value.
    pub fn with_optional_field(self, name: &str, value: Option<impl Into<FieldValue>>) -> Self {
        match value {
            Some(value) => self.with_field(name, value),
            None => self,
        }
    }

    /// Like [`with_field`](Self::with_field), for a value that has a different name in each
    /// request, such as `encryptKeyName` and `decryptKeyName`.
    pub fn with_field_pair(self, wrap: &str, unwrap: &str, value: impl Into<FieldValue>) -> Self {
        let value = value.into();
        self.with_wrap_only_field(wrap, value.clone())
            .with_unwrap_only_field(unwrap, value)
    }

    /// Sends a field with only the wrap request. If the field names the KMS key, the host also
    /// requires [`with_key_id_check`](Self::with_key_id_check).
    ///
    /// The value is the same for every data key, so it must not be an IV or a nonce.
    pub fn with_wrap_only_field(mut self, name: &str, value: impl Into<FieldValue>) -> Self {
        self.wrap_fields.insert(name.to_owned(), value.into());
        self
    }

    /// Sends a fixed field in the unwrap request, but not in the wrap request.
    pub fn with_unwrap_only_field(mut self, name: &str, value: impl Into<FieldValue>) -> Self {
        self.fixed_unwrap_fields
            .insert(name.to_owned(), value.into());
        self
    }

    /// Names the fields that an [`UnwrapRequest`](super::UnwrapRequest) may have, instead of
    /// `ciphertext`. Stored metadata controls their values, so the host refuses the name of a wrap
    /// field, and the names that services use to select a key or an algorithm.
    pub fn with_unwrap_fields<'a>(mut self, names: impl IntoIterator<Item = &'a str>) -> Self {
        self.unwrap_fields = names.into_iter().map(str::to_owned).collect();
        self
    }

    /// Makes the host refuse an unwrap response unless its `field` equals `key_id`.
    pub fn with_key_id_check(self, field: &str, key_id: impl Into<String>) -> Self {
        self.with("key_id_field", field).with("key_id", key_id)
    }

    /// Names the field that holds the data key, instead of `plaintext`. The operator must confirm
    /// a name that keyhost does not know.
    pub fn with_key_field(self, name: &str) -> Self {
        self.with("key_field", name)
    }

    /// Names the field that holds the data key in the unwrap response, if it differs from that of
    /// the wrap request. It must not be a field of the unwrap request.
    pub fn with_response_key_field(self, name: &str) -> Self {
        self.with("response_key_field", name)
    }

    /// Sets the encoding of the data key.
    pub fn with_encoding(self, encoding: Encoding) -> Self {
        let name = match encoding {
            Encoding::Base64 => "base64",
            Encoding::Base64Url => "base64url",
        };
        self.with("encoding", name)
    }

    /// Nests each request's fields in a JSON object. The arguments are the names of those objects.
    pub fn with_request_objects(self, wrap: &str, unwrap: &str) -> Self {
        self.with("wrap_object", wrap).with("unwrap_object", unwrap)
    }

    /// Names the object that encloses the fields of the unwrap response, such as `data`.
    pub fn with_response_object(self, name: &str) -> Self {
        self.with("response_object", name)
    }

    /// Sends a non-secret header with both requests.
    pub fn with_header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.insert(name.to_owned(), value.into());
        self
    }

    /// Sets the `Content-Type` of each request, instead of `application/json`.
    pub fn with_media_types(self, wrap: &str, unwrap: &str) -> Self {
        self.with("wrap_media_type", wrap)
            .with("unwrap_media_type", unwrap)
    }

    /// Selects one of [`KmsProvider::AUTHENTICATION`](super::KmsProvider::AUTHENTICATION).
    pub fn with_authentication(self, scheme: Authentication) -> Self {
        self.with("authentication", scheme.name())
    }

    /// Declares that these requests work only with symmetric keys. Only such a key may protect the
    /// token store, because anyone with an asymmetric key's public half can forge a wrapped key.
    pub fn symmetric(mut self) -> Self {
        self.symmetric = true;
        self
    }

    pub(super) fn or_authentication(self, default: Authentication) -> Self {
        if self.properties.contains_key("authentication") {
            return self;
        }
        self.with_authentication(default)
    }

    fn with(mut self, property: &'static str, value: impl Into<String>) -> Self {
        self.properties.insert(property, value.into());
        self
    }
}

/// How a service encodes the data key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Encoding {
    /// The standard alphabet, with padding. This is the default.
    Base64,
    /// The URL-safe alphabet, without padding.
    Base64Url,
}

/// The value of a fixed field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum FieldValue {
    /// A JSON string.
    String(String),
    /// A JSON number.
    Integer(u32),
}

impl From<String> for FieldValue {
    fn from(value: String) -> Self {
        Self::String(value)
    }
}

impl From<&String> for FieldValue {
    fn from(value: &String) -> Self {
        Self::String(value.clone())
    }
}

impl From<&str> for FieldValue {
    fn from(value: &str) -> Self {
        Self::String(value.to_owned())
    }
}

impl From<u32> for FieldValue {
    fn from(value: u32) -> Self {
        Self::Integer(value)
    }
}
