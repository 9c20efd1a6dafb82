//! The `{{name}}` ephemeral resource: a random password that is generated on demand
//! and never stored.

#[macro_use]
extern crate keyhost_guest;

use keyhost_guest::ephemeral_resource::{Lease, Opened, Output};
use keyhost_guest::outputs::{Encoding, random};
use keyhost_guest::{Attribute, AttributeType, Descriptor, EphemeralResource, Keys, Plugin};
use serde::{Deserialize, Serialize};

/// The minimum and maximum number of random bytes in a password.
const MINIMUM_LENGTH: u32 = 16;
const MAXIMUM_LENGTH: u32 = 1024;

/// Asks the host to generate a password. The component gets only an opaque handle to it.
struct Password;

#[derive(Deserialize)]
struct Attributes {
    length: u32,
}

/// The outputs that are not secret. This resource has none.
#[derive(Serialize)]
struct Values {}

impl Plugin for Password {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        let length = Attribute::new(
            "length",
            AttributeType::Number,
            "The number of random bytes in the password.",
        );
        Descriptor {
            id: "{{name}}".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![length.with_default(24)],
        }
    }

    fn check(attributes: &Attributes) -> Result<(), String> {
        if !(MINIMUM_LENGTH..=MAXIMUM_LENGTH).contains(&attributes.length) {
            return Err(format!(
                "length must be from {MINIMUM_LENGTH} to {MAXIMUM_LENGTH}"
            ));
        }
        Ok(())
    }
}

impl EphemeralResource for Password {
    fn outputs() -> Vec<Output> {
        vec![Output::secret(
            "password",
            "The password: random bytes in URL-safe base64.",
        )]
    }

    fn open(attributes: Attributes, _: Keys, _now: u64) -> Result<Opened, String> {
        let password = random(attributes.length, Encoding::Base64Url);
        Opened::new(
            &Values {},
            [("password", vec![password.into()])],
            Lease::endless(),
        )
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

export_ephemeral_resource!(Password);
