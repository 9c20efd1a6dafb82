//! The `session` ephemeral resource: a JWT, signed (HS256) with a key that the component never
//! sees. The token's lease is recorded in the component's storage while the lease is active.

mod lease;
mod token;

use keyhost_guest::ephemeral_resource::{Lease, Opened, Output, OutputType};
use keyhost_guest::{Attribute, AttributeType, Descriptor, EphemeralResource, Keys, Plugin};
use serde::{Deserialize, Serialize};

/// The upper bound of `maximum_lifetime`: 366 days, in seconds.
const LONGEST: u64 = 366 * 86_400;

struct Session;

#[derive(Deserialize)]
struct Attributes {
    subject: String,
    issuer: String,
    audience: Option<String>,
    /// In seconds.
    lifetime: u64,
    /// In seconds.
    maximum_lifetime: u64,
}

#[derive(Serialize)]
struct Values<'a> {
    id: &'a str,
    expires_at: u64,
}

impl Plugin for Session {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        let text = |name, description| Attribute::new(name, AttributeType::String, description);
        let time = |name, description| Attribute::new(name, AttributeType::Number, description);
        Descriptor {
            id: "session".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                Attribute::key_provider("key", "The key provider of the signing key.").required(),
                text("subject", "The token's subject (sub).").required(),
                text("issuer", "The token's issuer (iss).").with_default("keyhost"),
                text("audience", "The token's audience (aud)."),
                time(
                    "lifetime",
                    "The lifetime of the lease without renewal, in seconds.",
                )
                .with_default(300),
                time(
                    "maximum_lifetime",
                    "The lifetime of the token, in seconds. Renewals do not extend it.",
                )
                .with_default(3600),
            ],
        }
    }

    fn check(attributes: &Attributes) -> Result<(), String> {
        let Attributes {
            subject,
            lifetime,
            maximum_lifetime,
            ..
        } = attributes;
        let mistake = if subject.is_empty() {
            "subject is empty"
        } else if *lifetime < 2 {
            "lifetime must be at least 2 seconds"
        } else if maximum_lifetime < lifetime {
            "maximum_lifetime is shorter than lifetime"
        } else if *maximum_lifetime > LONGEST {
            "maximum_lifetime is longer than a year"
        } else {
            return Ok(());
        };
        Err(mistake.to_owned())
    }
}

impl EphemeralResource for Session {
    fn outputs() -> Vec<Output> {
        let ends = "The token's expiry (exp), in Unix time.";
        vec![
            Output::secret("token", "The token."),
            Output::new("id", OutputType::String, "The ID of the lease (jti)."),
            Output::new("expires_at", OutputType::Number, ends),
        ]
    }

    fn open(attributes: Attributes, mut keys: Keys, now: u64) -> Result<Opened, String> {
        lease::forget_ended(now)?;
        let (id, record) = lease::begin(attributes.lifetime, attributes.maximum_lifetime, now);
        let token = token::sign(&keys.take("key")?, &attributes, &id, now, record.ends_at)?;
        let values = Values {
            id: &id,
            expires_at: record.ends_at,
        };
        Opened::new(&values, [("token", token)], record.keep(&id)?)
    }

    fn renew(private: &str, now: u64) -> Result<Lease, String> {
        lease::renew(private, now)
    }

    fn close(private: &str) -> Result<(), String> {
        lease::end(private)
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_ephemeral_resource!(Session);
