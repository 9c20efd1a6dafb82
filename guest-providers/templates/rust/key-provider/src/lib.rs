//! The `{{name}}` key provider: a key derived from a passphrase with PBKDF2-SHA512
//! and a random salt, which is stored in the metadata.

#[macro_use]
extern crate keyhost_guest;

use keyhost_guest::derivation::pbkdf2;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::{
    Attribute, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, NoAttributes, Plugin,
};
use serde::{Deserialize, Serialize};

const ITERATIONS: u32 = 600_000;

/// The lengths of the key and the salt, in bytes.
const KEY_LENGTH: u32 = 32;
const SALT_LENGTH: u32 = 32;

/// Asks the host to derive keys. The component gets only opaque handles to the passphrase and the
/// keys.
struct Provider;

/// Stored with the encrypted data, where an attacker can modify it.
#[derive(Serialize, Deserialize)]
struct Metadata {
    /// In hexadecimal.
    salt: String,
}

impl Plugin for Provider {
    type Attributes = NoAttributes;

    fn describe() -> Descriptor {
        Descriptor {
            id: "{{name}}".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                Attribute::passphrase("passphrase", "The passphrase, at least 16 bytes.")
                    .required(),
            ],
        }
    }
}

impl KeyProvider for Provider {
    type Metadata = Metadata;

    fn provide(
        _: NoAttributes,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let passphrase = keys.take("passphrase")?;
        let salt = match stored {
            None => random_bytes(SALT_LENGTH),
            Some(stored) => decode(&stored.salt)?,
        };
        let key = pbkdf2(
            &passphrase,
            &salt,
            ITERATIONS,
            KEY_LENGTH,
            HashFunction::Sha512,
        );
        let salt = hex::encode(salt);
        Ok((key, Metadata { salt }))
    }
}

/// Decodes a stored salt.
fn decode(text: &str) -> Result<Vec<u8>, Error> {
    let salt = hex::decode(text).unwrap_or_default();
    // `hex::decode` also accepts upper case. Encode the salt again and compare, so that each salt
    // has only one valid encoding.
    if salt.len() != SALT_LENGTH as usize || hex::encode(&salt) != text {
        return Err(Error::invalid_metadata(
            "salt must be 64 lower-case hex digits",
        ));
    }
    Ok(salt)
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

export_key_provider!(Provider);

#[cfg(test)]
mod tests {
    use super::decode;

    #[test]
    fn a_salt_has_one_length_and_one_encoding() {
        assert_eq!(decode(&"ab".repeat(32)).ok(), Some(vec![0xab; 32]));
        assert!(decode(&"ab".repeat(31)).is_err());
        assert!(decode(&"AB".repeat(32)).is_err());
    }
}
