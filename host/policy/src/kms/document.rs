//! Reads a [`Service`] from a component's JSON description, or from a grant.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::Service;

/// The size limit of a component's JSON description of its service, in bytes. It is more than twice
/// the limit on one request's values, since a field may be in both the wrap and the unwrap request.
const MAX_DESCRIPTION: usize = 640 << 10;

const JSON: &str = "application/json";

/// The attributes that every version of keyhost writes into a grant. A missing one is therefore a
/// mistake, and gets no default.
const REQUIRED_IN_GRANTS: [&str; 6] = [
    "wrap_fields",
    "unwrap_fields",
    "key_field",
    "encoding",
    "nested",
    "symmetric",
];

/// The JSON form of a [`Service`]. `null` counts as absent, because that is how many languages
/// write an unset property.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct Document {
    wrap_url: String,
    unwrap_url: String,
    authentication: String,
    headers: Option<BTreeMap<String, String>>,
    wrap_media_type: Option<String>,
    unwrap_media_type: Option<String>,
    wrap_object: Option<String>,
    unwrap_object: Option<String>,
    wrap_fields: Option<BTreeMap<String, Scalar>>,
    fixed_unwrap_fields: Option<BTreeMap<String, Scalar>>,
    unwrap_fields: Option<Vec<String>>,
    key_field: Option<String>,
    response_key_field: Option<String>,
    encoding: Option<String>,
    response_object: Option<String>,
    key_id_field: Option<String>,
    key_id: Option<String>,
    symmetric: Option<bool>,
}

#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "a field must be a string, or an integer from 0 to 4294967295"
)]
enum Scalar {
    String(String),
    Integer(u32),
}

impl Service {
    /// Parses the result of `describe-service`. The caller validates the requests.
    #[doc(hidden)]
    pub fn from_description(json: &str) -> Result<Self, String> {
        if json.len() > MAX_DESCRIPTION {
            return Err(format!("it is larger than {} KiB", MAX_DESCRIPTION >> 10));
        }
        // Require an object, because Serde would also read the properties from an array, by
        // position.
        if !json.trim_start().starts_with('{') {
            return Err("expected a JSON object".to_owned());
        }
        let document: Document = serde_json::from_str(json).map_err(|error| error.to_string())?;
        document.into_service()
    }

    /// Reads an object with the attributes of [`Service::attributes`].
    #[doc(hidden)]
    pub fn from_grant(mut grant: Map<String, Value>) -> Result<Self, String> {
        let is_missing = |name: &&str| grant.get(*name).is_none_or(Value::is_null);
        if let Some(name) = REQUIRED_IN_GRANTS.into_iter().find(is_missing) {
            return Err(format!("missing field `{name}`"));
        }
        let mut take = |name| grant.shift_remove(name).unwrap_or_default();
        let (block, block_attributes) = (read(take("block"))?, read(take("attributes"))?);
        let unwrap_only: Option<bool> = read(take("unwrap_only"))?;
        let nested: bool = read(take("nested"))?;
        let service = read::<Document>(grant.into())?.into_service()?;
        Ok(Self {
            block,
            block_attributes,
            unwrap_only: unwrap_only.unwrap_or_default(),
            nested: nested || service.nested,
            ..service
        })
    }
}

fn read<T: DeserializeOwned>(value: Value) -> Result<T, String> {
    serde_json::from_value(value).map_err(|error| error.to_string())
}

impl Document {
    /// Applies the defaults and normalizes equivalent settings, so that two descriptions of the
    /// same requests compare equal.
    fn into_service(self) -> Result<Service, String> {
        if self.key_id_field.is_some() != self.key_id.is_some() {
            return Err("`key_id_field` and `key_id` must be set together".to_owned());
        }
        let key_field = self.key_field.unwrap_or_else(|| "plaintext".to_owned());
        let mut service = Service {
            wrap_url: self.wrap_url,
            unwrap_url: self.unwrap_url,
            authentication: self.authentication,
            unwrap_field_names: self
                .unwrap_fields
                .unwrap_or_else(|| vec!["ciphertext".to_owned()]),
            response_key_field: self.response_key_field.filter(|name| *name != key_field),
            key_field,
            encoding: self.encoding.unwrap_or_else(|| "base64".to_owned()),
            wrap_object: self.wrap_object,
            unwrap_object: self.unwrap_object,
            nested: self.response_object.as_deref() == Some("data"),
            response_object: self.response_object.filter(|name| name != "data"),
            key_id: self.key_id_field.zip(self.key_id),
            headers: self.headers.into_iter().flatten().collect(),
            wrap_media_type: self.wrap_media_type.filter(|name| name != JSON),
            unwrap_media_type: self.unwrap_media_type.filter(|name| name != JSON),
            symmetric: self.symmetric.unwrap_or_default(),
            ..Service::default()
        };
        for (name, value) in self.wrap_fields.into_iter().flatten() {
            match value {
                Scalar::String(text) => service.wrap_fields.push((name, text)),
                Scalar::Integer(number) => service.wrap_integers.push((name, number)),
            }
        }
        for (name, value) in self.fixed_unwrap_fields.into_iter().flatten() {
            service.fixed_unwrap_fields.push(match value {
                Scalar::String(text) => (name, text.into()),
                Scalar::Integer(number) => (name, number.into()),
            });
        }
        Ok(service)
    }
}
