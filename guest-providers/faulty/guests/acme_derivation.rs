//! A correct provider whose attributes and metadata have none of the bundled providers' names.

use keyhost_guest::derivation::pbkdf2;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::{
    Attribute, AttributeType, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, Plugin,
};
use serde::{Deserialize, Serialize};

struct Acme;

#[derive(Deserialize)]
struct Attributes {
    rounds: u32,
}

#[derive(Serialize, Deserialize)]
struct Metadata {
    /// The version of this format, not of a key.
    version: u8,
    seed: Vec<u8>,
    work: u32,
}

impl Plugin for Acme {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::passphrase("phrase", "The passphrase.").required(),
                Attribute::new("rounds", AttributeType::Number, "The cost.").required(),
            ],
            ..keyhost_faulty_guests::descriptor()
        }
    }
}

impl KeyProvider for Acme {
    type Metadata = Metadata;

    fn provide(
        attributes: Attributes,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let metadata = stored.unwrap_or_else(|| Metadata {
            version: 1,
            seed: random_bytes(16),
            work: attributes.rounds,
        });

        let phrase = keys.take("phrase")?;
        let key = pbkdf2(
            &phrase,
            &metadata.seed,
            metadata.work,
            32,
            HashFunction::Sha256,
        );
        Ok((key, metadata))
    }
}

keyhost_guest::export_key_provider!(Acme);
