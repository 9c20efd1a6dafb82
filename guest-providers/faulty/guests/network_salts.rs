//! Derives a key from a version of a fetched secret. The attribute `salt` selects the salt, and only
//! `fixed` is a mistake.

use keyhost_guest::handles::random_bytes;
use keyhost_guest::http::Request;
use keyhost_guest::kdf::hkdf;
use keyhost_guest::secrets::conceal_key;
use keyhost_guest::{Attribute, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, Plugin};
use serde::{Deserialize, Serialize};

/// Names the provider in its metadata.
const TAG: &str = "sample-store";

struct Store;

#[derive(Deserialize)]
struct Attributes {
    address: String,
    salt: String,
    version: Option<String>,
}

#[derive(Deserialize)]
struct Item {
    version: String,
    secret: String,
}

#[derive(Serialize, Deserialize)]
struct Metadata {
    provider: String,
    version: String,
    salt: Option<Vec<u8>>,
}

impl Plugin for Store {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::string("address", "The store's URL.").required(),
                Attribute::string("salt", "The kind of salt, or a label.").required(),
                Attribute::string("version", "Pins the version of new keys."),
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
        let version = match &stored {
            Some(stored) => &stored.version,
            None => block.version.as_deref().unwrap_or("latest"),
        };
        let item: Item = Request::get(&format!("{}/{version}", block.address))?
            .send()?
            .json()?;

        let metadata = stored.unwrap_or_else(|| Metadata {
            provider: TAG.to_owned(),
            salt: match block.salt.as_str() {
                "random" => Some(random_bytes(16)),
                "fixed" => Some(vec![7; 16]),
                "version" => Some(item.version.clone().into_bytes()),
                "constant" | "empty" | "tag" => None,
                label => Some(label.as_bytes().to_vec()),
            },
            version: item.version,
        });
        let salt: &[u8] = match &metadata.salt {
            Some(salt) => salt,
            None if block.salt == "empty" => b"",
            None if block.salt == "tag" => TAG.as_bytes(),
            None => b"a constant of the provider",
        };

        let secret = conceal_key(item.secret.as_bytes());
        let key = hkdf(&secret, salt, b"sample", 32, HashFunction::Sha256);
        Ok((key, metadata))
    }
}

keyhost_guest::export_key_provider!(Store);
