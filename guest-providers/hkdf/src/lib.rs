//! The `hkdf` key provider: independent keys for several environments from one root key, with
//! HKDF-SHA-256 (RFC 5869).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::kdf::hkdf;
use keyhost_guest::{
    Attribute, AttributeType, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, Plugin,
};
use serde::{Deserialize, Serialize};

/// The length of a SHA-256 digest, and of a new salt, in bytes.
const DIGEST_LENGTH: u32 = 32;

const MAXIMUM_KEY_LENGTH: u32 = 255 * DIGEST_LENGTH;

struct Hkdf;

#[derive(Deserialize)]
struct Attributes {
    #[serde(default)]
    key: bool,
    #[serde(default)]
    chain: bool,
    info: String,
    key_length: u32,
}

#[derive(Serialize, Deserialize)]
struct Metadata {
    /// In standard base64.
    salt: String,
    /// Must equal the block's `info`, so that metadata cannot select another environment's key.
    info: String,
    key_length: u32,
}

impl Plugin for Hkdf {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        use AttributeType::{Number, String};
        Descriptor {
            id: "hkdf".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                Attribute::key(
                    "key",
                    "A random root key of at least 16 bytes. Set this or chain.",
                ),
                Attribute::key_provider("chain", "The key provider of the root key."),
                Attribute::new(
                    "info",
                    String,
                    "A public label, such as the environment's name.",
                )
                .required(),
                Attribute::new("key_length", Number, "The length of the key in bytes.")
                    .with_default(32),
            ],
        }
    }

    fn check(attributes: &Attributes) -> Result<(), String> {
        if attributes.key == attributes.chain {
            return Err("set exactly one of key and chain".to_owned());
        }
        if attributes.info.is_empty() {
            return Err("info must not be empty".to_owned());
        }
        check_length(attributes.key_length)
    }
}

impl KeyProvider for Hkdf {
    type Metadata = Metadata;

    fn provide(
        Attributes {
            info, key_length, ..
        }: Attributes,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let root = keys.take("key").or_else(|_| keys.take("chain"))?;
        let metadata = stored.unwrap_or_else(|| Metadata {
            salt: STANDARD.encode(random_bytes(DIGEST_LENGTH)),
            info: info.clone(),
            key_length,
        });
        if metadata.info != info {
            return Err(Error::invalid_metadata(format!(
                "the data was encrypted with info = \"{}\", not \"{info}\"",
                metadata.info
            )));
        }
        check_length(metadata.key_length).map_err(Error::InvalidMetadata)?;
        let salt = STANDARD.decode(&metadata.salt);
        let salt = salt.map_err(|_| Error::invalid_metadata("salt is not standard base64"))?;
        let key = hkdf(
            &root,
            &salt,
            info.as_bytes(),
            metadata.key_length,
            HashFunction::Sha256,
        );
        Ok((key, metadata))
    }
}

fn check_length(key_length: u32) -> Result<(), String> {
    match key_length {
        1..=MAXIMUM_KEY_LENGTH => Ok(()),
        _ => Err(format!(
            "key_length must be between 1 and {MAXIMUM_KEY_LENGTH}"
        )),
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_key_provider!(Hkdf);
