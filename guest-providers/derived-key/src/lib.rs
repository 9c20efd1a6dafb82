//! The `derived-key` ephemeral resource: derives a subkey from a key provider's key with HKDF
//! (RFC 5869). The HKDF info is a prefix that the host adds, followed by `context`. The same
//! context gives the same subkey, and the lease never expires.

use keyhost_guest::ephemeral_resource::{Lease, Opened, Output};
use keyhost_guest::outputs::{Encoding, hkdf};
use keyhost_guest::{Attribute, AttributeType, Descriptor, EphemeralResource, Keys, Plugin};
use serde::{Deserialize, Serialize};

struct DerivedKey;

#[derive(Deserialize)]
struct Attributes {
    context: String,
    length: u32,
}

/// The non-secret outputs. There are none, because both outputs are secret.
#[derive(Serialize)]
struct NoValues {}

impl Plugin for DerivedKey {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        let context = "The purpose of the subkey. Each context has a different subkey.";
        let length = "The length of the subkey in bytes, from 16 to 64.";
        Descriptor {
            id: "derived-key".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                Attribute::key_provider("key", "The key provider of the root key.").required(),
                Attribute::new("context", AttributeType::String, context).required(),
                Attribute::new("length", AttributeType::Number, length).with_default(32),
            ],
        }
    }

    fn check(attributes: &Attributes) -> Result<(), String> {
        if attributes.context.is_empty() {
            return Err("context is empty".to_owned());
        }
        match attributes.length {
            16..=64 => Ok(()),
            _ => Err("length must be from 16 to 64 bytes".to_owned()),
        }
    }
}

impl EphemeralResource for DerivedKey {
    fn outputs() -> Vec<Output> {
        vec![
            Output::secret("hex", "The subkey in hexadecimal."),
            Output::secret("base64", "The subkey in standard base64 with padding."),
        ]
    }

    fn open(attributes: Attributes, mut keys: Keys, _: u64) -> Result<Opened, String> {
        let key = keys.take("key")?;
        let Attributes { context, length } = attributes;
        let subkey = |encoding| vec![hkdf(&key, context.as_bytes(), length, encoding).into()];
        let secrets = [
            ("hex", subkey(Encoding::Hex)),
            ("base64", subkey(Encoding::Base64)),
        ];
        Opened::new(&NoValues {}, secrets, Lease::endless())
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_ephemeral_resource!(DerivedKey);
