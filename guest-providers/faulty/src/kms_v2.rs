//! A correct `kms-provider-v2` component, with hooks that introduce one fault. It writes its JSON
//! directly, because the SDK's types rule out some of the faults.

use core::marker::PhantomData;

use keyhost_guest::bindings::kms_provider_v2::exports::keyhost::plugin::kms_provider_v2::Guest;
use keyhost_guest::kms::segment;
use keyhost_guest::{Attribute, Descriptor, Plugin};

pub use serde_json::{Value, json};

/// A deviation from the correct provider.
pub trait KmsFault: 'static {
    /// The field of the metadata that holds the wrapped key.
    const STORED_FIELD: &str = "ciphertext";

    /// Changes the block's attributes.
    fn block(_: &mut Value) {}

    /// Changes the description of the wrap and unwrap requests.
    fn service(_: &mut Value) {}

    /// Changes the metadata to store.
    fn metadata(_metadata: &mut Value, _block: &Value) {}

    /// Changes an unwrap request.
    fn unwrap(_request: &mut Value, _block: &Value) {}

    /// Receives everything that the host passes to the component, for example to log it.
    fn observe(_: &[&str]) {}
}

/// The provider with the fault `F`.
pub struct Sample<F>(PhantomData<F>);

impl<F: KmsFault> Plugin for Sample<F> {
    type Attributes = Value;

    fn describe() -> Descriptor {
        Descriptor {
            id: "sample".to_owned(),
            version: "2.0.0".to_owned(),
            attributes: vec![
                Attribute::string("address", "The service's URL.").required(),
                Attribute::string("key_name", "The key's name.").required(),
                Attribute::string("key_version", "The version for new keys.").with_default("1"),
                Attribute::string("scheme", "The authentication scheme.").with_default("bearer"),
            ],
        }
    }
}

impl<F: KmsFault> Guest for Sample<F> {
    fn authentication_schemes() -> Vec<String> {
        ["bearer", "basic", "body-token", "x-api-key", "oci"]
            .map(str::to_owned)
            .into()
    }

    fn describe_service(attributes: String) -> Result<String, String> {
        F::observe(&[&attributes]);
        let mut block = parse(&attributes)?;
        F::block(&mut block);
        let (address, version) = (string(&block, "address")?, string(&block, "key_version")?);
        let key = segment("key_name", string(&block, "key_name")?)?;
        let mut service = json!({
            "wrap_url": format!("{address}/crypto/versions/{version}/encrypt"),
            "unwrap_url": format!("{address}/crypto/versions/{{version}}/decrypt"),
            "authentication": block["scheme"],
            "wrap_fields": { "id": key, "bits": 128 },
            "fixed_unwrap_fields": { "id": key },
            "key_id_field": "id",
            "key_id": key,
        });
        F::service(&mut service);
        Ok(service.to_string())
    }

    fn metadata(attributes: String, response: String) -> Result<String, String> {
        F::observe(&[&attributes, &response]);
        let (block, response) = (parse(&attributes)?, parse(&response)?);
        let ciphertext = string(&response, "ciphertext")?;
        let mut metadata = json!({ F::STORED_FIELD: ciphertext, "version": block["key_version"] });
        F::metadata(&mut metadata, &block);
        Ok(metadata.to_string())
    }

    fn unwrap(attributes: String, metadata: String) -> Result<String, String> {
        F::observe(&[&attributes, &metadata]);
        let metadata = parse(&metadata)?;
        let ciphertext = string(&metadata, F::STORED_FIELD)?;
        let version = string(&metadata, "version")?;
        let mut request = json!({ "fields": { "ciphertext": ciphertext }, "version": version });
        F::unwrap(&mut request, &parse(&attributes)?);
        Ok(request.to_string())
    }
}

fn parse(json: &str) -> Result<Value, String> {
    serde_json::from_str(json).map_err(|error| error.to_string())
}

fn string<'a>(object: &'a Value, name: &str) -> Result<&'a str, String> {
    let value = object[name].as_str().filter(|value| !value.is_empty());
    value.ok_or_else(|| format!("missing {name}"))
}

/// Exports a KMS provider in which the given items override those of [`KmsFault`].
#[macro_export]
macro_rules! kms_v2_fault {
    ($($item:tt)*) => {
        use keyhost_guest::bindings::{kms_provider_v2, plugin};
        use $crate::kms_v2::*;

        struct This;

        impl KmsFault for This {
            $($item)*
        }

        type Provider = Sample<This>;
        type Configuration = keyhost_guest::Adapter<Provider>;
        plugin::export!(Configuration with_types_in plugin);
        kms_provider_v2::export!(Provider with_types_in kms_provider_v2);
    };
}
