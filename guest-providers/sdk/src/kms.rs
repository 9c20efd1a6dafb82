//! Key providers for a key management service (KMS). Start with [`v2`].
//!
//! The provider describes the wrap and unwrap requests. The host generates the data key,
//! authenticates and sends the requests. The trait and the request types of this module belong to
//! the deprecated interface `kms-provider`.

pub mod v2;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::plugin::read;
use crate::{Adapter, Plugin};

pub use crate::bindings::kms_provider::exports::keyhost::plugin::kms_provider as exported;
pub use exported::{Service, UnwrapRequest};

/// A key provider that wraps data keys with a KMS.
#[deprecated(note = "implement `kms::v2::KmsProvider`")]
pub trait KmsProvider: Plugin {
    /// How the host authenticates: `none`, `bearer` or `x-auth-token`.
    const AUTHENTICATION: &str;

    /// The body of a successful wrap response.
    type Response: DeserializeOwned;

    /// The JSON object that is stored with the encrypted data.
    type Metadata: Serialize + DeserializeOwned;

    /// Describes the endpoints. An error means that the block is invalid.
    fn service(attributes: Self::Attributes) -> Result<Service, String>;

    /// Converts a wrap response into metadata.
    fn metadata(
        attributes: Self::Attributes,
        response: Self::Response,
    ) -> Result<Self::Metadata, String>;

    /// Converts untrusted metadata into an unwrap request. An error means that the
    /// metadata is invalid.
    fn unwrap(
        attributes: Self::Attributes,
        metadata: Self::Metadata,
    ) -> Result<UnwrapRequest, String>;
}

/// A response or metadata of the form `{"ciphertext":"…"}`.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Ciphertext {
    /// The wrapped key, as the service encodes it.
    pub ciphertext: String,
}

impl Service {
    /// Describes the most common KMS API: the wrap request has the data key as base64 in the field
    /// `plaintext`, and the unwrap request has the wrapped key in the field `ciphertext`.
    #[deprecated(note = "use `kms::v2::Service`")]
    pub fn new(wrap_url: String, unwrap_url: String) -> Self {
        Self {
            wrap_url,
            unwrap_url,
            wrap_fields: Vec::new(),
            unwrap_field_names: vec!["ciphertext".to_owned()],
            key_field: "plaintext".to_owned(),
            encoding: "base64".to_owned(),
            nested: false,
            symmetric: false,
        }
    }

    /// Sends a field with the wrap request and allows it in unwrap requests, unless
    /// `value` is empty.
    pub fn with_field(mut self, name: &str, value: String) -> Self {
        if !value.is_empty() {
            self.wrap_fields.push((name.to_owned(), value));
            self.unwrap_field_names.push(name.to_owned());
        }
        self
    }
}

impl UnwrapRequest {
    /// A request with the field that holds the wrapped key. Fails if `value` is empty.
    #[deprecated(note = "use `kms::v2::UnwrapRequest`")]
    pub fn new(name: &str, value: String) -> Result<Self, String> {
        if value.is_empty() {
            return Err("the ciphertext is empty".to_owned());
        }
        Ok(Self {
            fields: vec![(name.to_owned(), value)],
            version: None,
        })
    }

    /// Adds a field, unless `value` is empty.
    pub fn with_field(mut self, name: &str, value: String) -> Self {
        if !value.is_empty() {
            self.fields.push((name.to_owned(), value));
        }
        self
    }
}

/// Validates an attribute's value for use as one segment of a URL path.
pub fn segment<'a>(attribute: &str, value: &'a str) -> Result<&'a str, String> {
    let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    if matches!(value, "" | "." | "..") || !value.bytes().all(is_unreserved) {
        return Err(format!(
            "{attribute} must be a name made of letters, digits, `-`, `.`, `_` and `~`"
        ));
    }
    Ok(value)
}

/// Like [`segment`], for one or more segments. Leading and trailing slashes are removed.
pub fn path<'a>(attribute: &str, value: &'a str) -> Result<&'a str, String> {
    let path = value.trim_matches('/');
    for part in path.split('/') {
        segment(attribute, part)?;
    }
    Ok(path)
}

#[allow(deprecated)]
impl<P: KmsProvider> exported::Guest for Adapter<P> {
    fn authentication_scheme() -> String {
        P::AUTHENTICATION.to_owned()
    }

    fn describe_service(attributes: String) -> Result<Service, String> {
        crate::log_panics();
        P::service(read(&attributes)?)
    }

    fn metadata(attributes: String, response: String) -> Result<String, String> {
        crate::log_panics();
        let metadata = P::metadata(read(&attributes)?, read(&response)?)?;
        serde_json::to_string(&metadata).map_err(|error| error.to_string())
    }

    fn unwrap(attributes: String, metadata: String) -> Result<UnwrapRequest, String> {
        crate::log_panics();
        P::unwrap(read(&attributes)?, read(&metadata)?)
    }
}

/// Exports a type that implements [`KmsProvider`] as this component's key provider.
#[deprecated(note = "use `export_kms_provider_v2!`")]
#[macro_export]
macro_rules! export_kms_provider {
    ($provider:ty) => {
        type Exported = $crate::Adapter<$provider>;
        $crate::bindings::plugin::export!(Exported with_types_in $crate::bindings::plugin);
        $crate::bindings::kms_provider::export!(
            Exported with_types_in $crate::bindings::kms_provider
        );
    };
}

#[cfg(test)]
mod tests {
    use super::{path, segment};

    #[test]
    fn attribute_values_cannot_change_the_structure_of_a_url() {
        for value in ["", "..", "a/b", "a?b", "a#b", "a%2fb", "{version}", "a b"] {
            assert!(segment("name", value).is_err(), "{value}");
        }
        assert_eq!(path("mount", "/team/transit/"), Ok("team/transit"));
        assert!(path("mount", "team/../transit").is_err());
    }
}
