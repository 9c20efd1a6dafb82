//! A key provider for OpenBao's transit secrets engine.

#[macro_use]
extern crate keyhost_guest;

use keyhost_guest::kms::v2::{Authentication, KmsProvider, Service, UnwrapRequest, path, segment};
use keyhost_guest::{Attribute, Descriptor, Plugin};
use serde_json::{Value, json};

#[derive(serde::Deserialize)]
struct Transit {
    address: String,
    mount: String,
    key_name: String,
}

impl Plugin for Transit {
    type Attributes = Self;

    fn describe() -> Descriptor {
        Descriptor {
            id: "{{name}}".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                Attribute::string("address", "The URL of the OpenBao server.").required(),
                Attribute::string("mount", "The engine's path.").with_default("transit"),
                Attribute::string("key_name", "The name of the transit key.").required(),
            ],
        }
    }
}

impl KmsProvider for Transit {
    const AUTHENTICATION: &[Authentication] = &[Authentication::Bearer];
    type Response = Value;
    type Metadata = Value;

    fn service(block: Self) -> Result<Service, String> {
        let address = block.address.trim_end_matches('/');
        let mount = path("mount", &block.mount)?;
        let key = segment("key_name", &block.key_name)?;
        let url = |verb| format!("{address}/v1/{mount}/{verb}/{key}");
        Ok(Service::new(url("encrypt"), url("decrypt")).with_response_object("data"))
    }

    fn metadata(_: Self, response: Value) -> Result<Value, String> {
        Ok(json!({ "ciphertext": ciphertext(&response["data"])? }))
    }

    fn unwrap(_: Self, metadata: Value) -> Result<UnwrapRequest, String> {
        UnwrapRequest::new("ciphertext", ciphertext(&metadata)?)
    }
}

fn ciphertext(object: &Value) -> Result<&str, &str> {
    object["ciphertext"].as_str().ok_or("missing ciphertext")
}

export_kms_provider_v2!(Transit);
