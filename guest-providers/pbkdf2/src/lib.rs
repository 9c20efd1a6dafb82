//! The `pbkdf2` key provider: a key derived from a passphrase, or from another
//! provider's key, with PBKDF2 (RFC 8018). It mirrors OpenTofu's provider of
//! that name: the same rules, defaults and metadata.

mod descriptor;
mod metadata;
mod parameters;

use core::num::NonZeroU32;

use keyhost_guest::derivation::pbkdf2;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::{Descriptor, Error, Key, KeyProvider, Keys, Plugin};
use serde::Deserialize;

use metadata::Metadata;
use parameters::Hash;

/// The minimum iteration count for new keys, which is the same as OpenTofu's.
const MINIMUM_ITERATIONS: u32 = 200_000;

/// Derives a new key with a fresh salt, or an existing key with the parameters in its stored
/// metadata.
struct Pbkdf2;

/// The parameters of new keys, and whether `passphrase` and `chain` are set.
#[derive(Deserialize)]
struct Attributes {
    #[serde(default)]
    passphrase: bool,
    #[serde(default)]
    chain: bool,
    iterations: NonZeroU32,
    key_length: NonZeroU32,
    salt_length: NonZeroU32,
    hash_function: Hash,
}

impl Plugin for Pbkdf2 {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        descriptor::descriptor()
    }

    fn check(attributes: &Attributes) -> Result<(), String> {
        match (attributes.passphrase, attributes.chain) {
            (true, true) => return Err("set either passphrase or chain, not both".to_owned()),
            (false, false) => return Err("either passphrase or chain is required".to_owned()),
            _ => {}
        }
        let iterations = attributes.iterations.get();
        if iterations < MINIMUM_ITERATIONS {
            return Err(format!(
                "iterations must be at least {MINIMUM_ITERATIONS}, not {iterations}"
            ));
        }
        Ok(())
    }
}

impl KeyProvider for Pbkdf2 {
    type Metadata = Metadata;

    fn provide(
        attributes: Attributes,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let source = match keys.take_if_given("passphrase") {
            Some(passphrase) => passphrase,
            None => keys.take("chain")?,
        };
        let parameters = stored.unwrap_or_else(|| Metadata {
            salt: random_bytes(attributes.salt_length.get()),
            iterations: attributes.iterations,
            hash_function: attributes.hash_function,
            key_length: attributes.key_length,
        });
        let key = pbkdf2(
            &source,
            &parameters.salt,
            parameters.iterations.get(),
            parameters.key_length.get(),
            parameters.hash_function.into(),
        );
        Ok((key, parameters))
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_key_provider!(Pbkdf2);
