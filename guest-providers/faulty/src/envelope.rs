//! A key provider that makes a data key, and stores it masked with a key from its passphrase. A guest
//! overrides one hook of [`Deviation`].

use std::marker::PhantomData;

use keyhost_guest::derivation::pbkdf2;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::secrets::{conceal_key, reveal};
use keyhost_guest::{
    Attribute, AttributeType, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, Plugin,
};
use serde::{Deserialize, Serialize};

/// The hooks with which a guest deviates. The defaults are correct.
pub trait Deviation: 'static {
    /// Derives the 32 bytes that mask the data key.
    fn mask(passphrase: &Key, salt: &[u8], iterations: u32) -> Vec<u8> {
        reveal(&pbkdf2(
            passphrase,
            salt,
            iterations,
            32,
            HashFunction::Sha256,
        ))
    }

    /// Further bytes to store.
    fn extra(_passphrase: &Key, _data_key: &[u8]) -> Vec<u8> {
        Vec::new()
    }
}

/// The key provider.
pub struct Envelope<D>(PhantomData<D>);

/// The block's attributes that are not secret.
#[derive(Deserialize)]
pub struct Block {
    iterations: u32,
}

/// A masked key.
#[derive(Serialize, Deserialize)]
pub struct Metadata {
    iterations: u32,
    salt: Vec<u8>,
    masked: Vec<u8>,
    #[serde(default)]
    extra: Vec<u8>,
}

impl<D: Deviation> Plugin for Envelope<D> {
    type Attributes = Block;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::passphrase("passphrase", "At least 16 bytes.").required(),
                Attribute::new("iterations", AttributeType::Number, "200000 or 200001.")
                    .with_default(crate::ITERATIONS),
            ],
            ..crate::descriptor()
        }
    }

    fn check(block: &Block) -> Result<(), String> {
        check_iterations(block.iterations)
    }
}

/// The range is narrow, because each generated block costs the suite a derivation.
fn check_iterations(iterations: u32) -> Result<(), String> {
    match iterations {
        200_000..=200_001 => Ok(()),
        _ => Err("iterations must be 200000 or 200001".to_owned()),
    }
}

impl<D: Deviation> KeyProvider for Envelope<D> {
    type Metadata = Metadata;

    fn provide(
        block: Block,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let passphrase = keys.take("passphrase")?;
        let apply_mask = |bytes: &[u8], salt: &[u8], iterations| -> Vec<u8> {
            let mask = D::mask(&passphrase, salt, iterations);
            bytes
                .iter()
                .zip(mask)
                .map(|(byte, mask)| byte ^ mask)
                .collect()
        };

        let Some(stored) = stored else {
            let key = random_bytes(32);
            let salt = random_bytes(16);
            let metadata = Metadata {
                iterations: block.iterations,
                masked: apply_mask(&key, &salt, block.iterations),
                extra: D::extra(&passphrase, &key),
                salt,
            };
            return Ok((conceal_key(&key), metadata));
        };

        check_iterations(stored.iterations).map_err(Error::invalid_metadata)?;
        if stored.salt.len() != 16 || stored.masked.len() != 32 {
            return Err(Error::invalid_metadata("a field has the wrong length"));
        }
        let key = apply_mask(&stored.masked, &stored.salt, stored.iterations);
        Ok((conceal_key(&key), stored))
    }
}

/// Exports an [`Envelope`] with the given functions of [`Deviation`].
#[macro_export]
macro_rules! envelope {
    ($($item:item)*) => {
        struct This;

        impl $crate::envelope::Deviation for This {
            $($item)*
        }

        ::keyhost_guest::export_key_provider!($crate::envelope::Envelope<This>);
    };
}
