//! A correct key provider with several attributes, and hooks that introduce one mistake. Its case
//! file changes no default, so only generated blocks find the mistakes.

use core::marker::PhantomData;

use base64::prelude::{BASE64_STANDARD, Engine};
use keyhost_guest::derivation::{pbkdf2, xor};
use keyhost_guest::handles::random_bytes;
use keyhost_guest::kdf::hkdf;
use keyhost_guest::{Error, HashFunction, Key, KeyProvider, Plugin};

pub use keyhost_guest::{Attribute, AttributeType, Descriptor, Keys};
pub use serde_json::{Value, json};

/// A deviation from the correct provider.
pub trait Mistake: 'static {
    /// Changes the descriptor.
    fn describe(_: &mut Descriptor) {}

    /// Validates a block.
    ///
    /// # Errors
    /// If the block is invalid.
    fn check(block: &Value) -> Result<(), String> {
        check(block)
    }

    /// Changes a valid block and its secrets before they are used.
    fn block(_: &mut Value, _: &mut Keys) {}

    /// Encodes the salt for the metadata.
    fn encode(salt: &[u8]) -> String {
        BASE64_STANDARD.encode(salt)
    }

    /// Changes stored metadata before it is read.
    fn stored(_metadata: &mut Value, _block: &Value) {}
}

/// The provider with the mistake `M`.
pub struct Tuned<M>(PhantomData<M>);

/// Validates a block as the correct provider does.
///
/// # Errors
/// If the cost or the hash is invalid.
pub fn check(block: &Value) -> Result<(), String> {
    parameters(block).map(drop)
}

fn parameters(object: &Value) -> Result<(u32, HashFunction), String> {
    let iterations = object["iterations"]
        .as_u64()
        .and_then(|number| u32::try_from(number).ok());
    let iterations = iterations.filter(|number| (1..=2_000_000).contains(number));
    let hash = match object["hash"].as_str() {
        Some("sha256") => HashFunction::Sha256,
        Some("sha512") => HashFunction::Sha512,
        _ => return Err("hash must be sha256 or sha512".to_owned()),
    };
    Ok((iterations.ok_or("iterations is out of range")?, hash))
}

impl<M: Mistake> Plugin for Tuned<M> {
    type Attributes = Value;

    fn describe() -> Descriptor {
        let mut descriptor = Descriptor {
            id: "tuned".to_owned(),
            version: "1.0.0".to_owned(),
            attributes: vec![
                Attribute::passphrase("passphrase", "The passphrase.").required(),
                Attribute::key("pepper", "A second secret."),
                Attribute::new("iterations", AttributeType::Number, "The cost.")
                    .with_default(200_000),
                Attribute::string("hash", "The hash function.").with_default("sha256"),
                Attribute::string("context", "What the key is for.").with_default("state"),
            ],
        };
        M::describe(&mut descriptor);
        descriptor
    }

    fn check(block: &Value) -> Result<(), String> {
        M::check(block)
    }
}

impl<M: Mistake> KeyProvider for Tuned<M> {
    type Metadata = Value;

    fn provide(
        mut block: Value,
        mut keys: Keys,
        stored: Option<Value>,
    ) -> Result<(Key, Value), Error> {
        M::block(&mut block, &mut keys);
        let (salt, kdf) = match stored {
            None => (random_bytes(16), block.clone()),
            Some(mut stored) => {
                M::stored(&mut stored, &block);
                let salt = stored["salt"]
                    .as_str()
                    .and_then(|text| BASE64_STANDARD.decode(text).ok());
                let salt = salt.ok_or_else(|| Error::invalid_metadata("invalid salt"))?;
                // The first format stored only a list with the cost.
                match stored.get("cost") {
                    Some(cost) => (salt, json!({ "iterations": cost[0], "hash": "sha256" })),
                    None => (salt, stored["kdf"].clone()),
                }
            }
        };
        let (iterations, hash) = parameters(&kdf).map_err(Error::InvalidMetadata)?;
        let context = block["context"].as_str().unwrap_or_default().as_bytes();
        let expand = |root: &Key| hkdf(root, &salt, context, 32, HashFunction::Sha256);
        let mut key = expand(&pbkdf2(
            &keys.take("passphrase")?,
            &salt,
            iterations,
            32,
            hash,
        ));
        if let Some(pepper) = keys.take_if_given("pepper") {
            key = xor(&key, &expand(&pepper));
        }
        let kdf = json!({ "iterations": iterations, "hash": kdf["hash"] });
        Ok((key, json!({ "salt": M::encode(&salt), "kdf": kdf })))
    }
}

/// Exports a key provider in which the given items override those of [`Mistake`].
#[macro_export]
macro_rules! tuned {
    ($($item:tt)*) => {
        use $crate::tuned::*;

        struct This;

        impl Mistake for This {
            $($item)*
        }

        keyhost_guest::export_key_provider!(Tuned<This>);
    };
}
