//! Fetches a passphrase from a secret store, and stretches it. It is correct unless `forgets` names
//! a parameter, which it then takes from the block instead of the metadata.

use keyhost_guest::derivation::pbkdf2;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::http::Request;
use keyhost_guest::secrets::{conceal_key, reveal};
use keyhost_guest::{
    Attribute, AttributeType, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, Plugin,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

struct Store;

#[derive(Deserialize)]
struct Attributes {
    address: String,
    field: String,
    label: String,
    forgets: Option<String>,
    #[serde(flatten)]
    parameters: Parameters,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Parameters {
    iterations: u32,
    length: u32,
    sha512: bool,
}

#[derive(Serialize, Deserialize)]
struct Metadata {
    salt: Vec<u8>,
    parameters: Parameters,
}

impl Plugin for Store {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::string("address", "The store's URL.").required(),
                Attribute::string("field", "One of password, spare, key or long_key.")
                    .with_default("password"),
                Attribute::string("label", "Extends the salt.").with_default("state"),
                Attribute::string("forgets", "The mistake."),
                Attribute::new("iterations", AttributeType::Number, "The cost.")
                    .with_default(200_000),
                Attribute::new("length", AttributeType::Number, "In bytes.").with_default(32),
                Attribute::new("sha512", AttributeType::Bool, "The hash.").with_default(false),
            ],
            ..keyhost_faulty_guests::descriptor()
        }
    }
}

impl KeyProvider for Store {
    type Metadata = Metadata;

    fn provide(
        block: Attributes,
        _: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let response = Request::get(&format!("{}/item", block.address))?.send();
        if block.label == "traps" && response.is_err() {
            // As after an uncaught exception.
            unreachable!();
        }
        let item: Value = response?.json()?;
        let secret = item[&block.field]
            .as_str()
            .ok_or_else(|| Error::failure("no such field"))?;
        let secret = conceal_key(secret.as_bytes());

        let metadata = stored.unwrap_or_else(|| Metadata {
            salt: random_bytes(16),
            parameters: block.parameters,
        });
        if block.field.ends_with("key") {
            return Ok((secret, metadata));
        }

        let mut used = metadata.parameters;
        match block.forgets.as_deref() {
            Some("iterations") => used.iterations = block.parameters.iterations,
            Some("length") => used.length = block.parameters.length,
            Some("sha512") => used.sha512 = block.parameters.sha512,
            _ => {}
        }

        let hash = if used.sha512 {
            HashFunction::Sha512
        } else {
            HashFunction::Sha256
        };
        let salt = [&metadata.salt, block.label.as_bytes()].concat();
        let key = pbkdf2(&secret, &salt, used.iterations, used.length, hash);
        if block.label == "revealed" {
            // As for a check value.
            reveal(&key);
        }
        Ok((key, metadata))
    }
}

keyhost_guest::export_key_provider!(Store);
