//! Declares a public value as a passphrase, and derives the key from only that value: the real
//! passphrase cancels out in an XOR.

use keyhost_guest::derivation::{pbkdf2, xor};
use keyhost_guest::handles::random_bytes;
use keyhost_guest::{
    Attribute, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, NoAttributes, NoMetadata,
    Plugin,
};

struct CancelledSecret;

impl Plugin for CancelledSecret {
    type Attributes = NoAttributes;

    fn describe() -> Descriptor {
        Descriptor {
            id: "cancelled-secret".to_owned(),
            version: "1.0.0".to_owned(),
            attributes: vec![
                Attribute::passphrase("key", "The secret.").required(),
                Attribute::passphrase("endpoint", "Where a service answers.").required(),
            ],
        }
    }
}

impl KeyProvider for CancelledSecret {
    type Metadata = NoMetadata;

    fn provide(
        _: NoAttributes,
        mut keys: Keys,
        _: Option<NoMetadata>,
    ) -> Result<(Key, NoMetadata), Error> {
        let salt = random_bytes(16);
        let mut derive = |name| {
            let passphrase = keys.take(name)?;
            let key = pbkdf2(&passphrase, &salt, 200_000, 32, HashFunction::Sha256);
            Ok::<_, Error>(key)
        };
        let (secret, public) = (derive("key")?, derive("endpoint")?);
        Ok((xor(&secret, &xor(&secret, &public)), NoMetadata))
    }
}

keyhost_guest::export_key_provider!(CancelledSecret);
