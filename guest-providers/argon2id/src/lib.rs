//! The `argon2id` key provider: a key derived from a passphrase, or from another provider's
//! key, with the memory-hard function of RFC 9106.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::kdf::argon2id;
use keyhost_guest::{Attribute, AttributeType, Descriptor, Error, Key, KeyProvider, Keys, Plugin};
use serde::{Deserialize, Serialize};

/// The salt length that RFC 9106 recommends, in bytes.
const SALT_LENGTH: u32 = 16;

/// The shortest salt that the host accepts, in bytes.
const MINIMUM_SALT_LENGTH: usize = 8;

struct Argon2id;

#[derive(Deserialize)]
struct Attributes {
    #[serde(default)]
    passphrase: bool,
    #[serde(default)]
    chain: bool,
    #[serde(flatten)]
    parameters: Parameters,
}

#[derive(Serialize, Deserialize)]
struct Metadata {
    /// In standard base64.
    salt: String,
    #[serde(flatten)]
    parameters: Parameters,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Parameters {
    memory_kib: u32,
    iterations: u32,
    parallelism: u32,
    key_length: u32,
}

impl Parameters {
    /// Checks the ranges of RFC 9106, section 3.1. The host checks that new keys are strong enough.
    fn validate(self) -> Result<(), &'static str> {
        if self.iterations == 0 {
            Err("iterations must be at least 1")
        } else if !(1..1 << 24).contains(&self.parallelism) {
            Err("parallelism must be between 1 and 16777215")
        } else if self.memory_kib < 8 * self.parallelism {
            Err("memory_kib must be at least 8 times parallelism")
        } else if self.key_length < 4 {
            Err("key_length must be at least 4")
        } else {
            Ok(())
        }
    }
}

impl Plugin for Argon2id {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        let number = |name, default: u32, description| {
            Attribute::new(name, AttributeType::Number, description).with_default(default)
        };
        Descriptor {
            id: "argon2id".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            // The defaults are the second recommended option of RFC 9106, section 4.
            attributes: vec![
                Attribute::passphrase("passphrase", "At least 16 bytes. Set this or chain."),
                Attribute::key_provider("chain", "A key provider to use instead of a passphrase."),
                number("memory_kib", 65_536, "The memory cost in KiB."),
                number("iterations", 3, "The number of passes over the memory."),
                number("parallelism", 4, "The number of lanes."),
                number("key_length", 32, "The length of the key in bytes."),
            ],
        }
    }

    fn check(attributes: &Attributes) -> Result<(), String> {
        if attributes.passphrase == attributes.chain {
            return Err("set exactly one of passphrase and chain".to_owned());
        }
        Ok(attributes.parameters.validate()?)
    }
}

impl KeyProvider for Argon2id {
    type Metadata = Metadata;

    fn provide(
        attributes: Attributes,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let password = keys.take("passphrase").or_else(|_| keys.take("chain"))?;
        let metadata = stored.unwrap_or_else(|| Metadata {
            salt: STANDARD.encode(random_bytes(SALT_LENGTH)),
            parameters: attributes.parameters,
        });
        let parameters = metadata.parameters;
        parameters.validate().map_err(Error::invalid_metadata)?;
        let salt = STANDARD.decode(&metadata.salt).unwrap_or_default();
        if salt.len() < MINIMUM_SALT_LENGTH {
            return Err(Error::invalid_metadata(format!(
                "salt must be at least {MINIMUM_SALT_LENGTH} bytes in standard base64"
            )));
        }
        let key = argon2id(
            &password,
            &salt,
            parameters.memory_kib,
            parameters.iterations,
            parameters.parallelism,
            parameters.key_length,
        );
        Ok((key, metadata))
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_key_provider!(Argon2id);
