//! A key provider that derives its keys from a versioned secret in a store.
//!
//! The store returns a secret at `/NAME/VERSION`, and lists its versions at `/NAME/versions`. It also
//! accepts `latest` as a version. To stand in for it, serve the directory `mock` over HTTP.

use keyhost_guest::handles::random_bytes;
use keyhost_guest::http::Request;
use keyhost_guest::kdf::hkdf;
use keyhost_guest::kms::segment;
use keyhost_guest::secrets::{conceal_key, reveal};
use keyhost_guest::{Attribute, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, Plugin};
use serde::{Deserialize, Serialize};

struct Provider;

#[derive(Deserialize)]
struct Block {
    address: String,
    name: String,
}

#[derive(Serialize, Deserialize)]
struct Metadata {
    version: String,
    salt: String,
}

impl Plugin for Provider {
    type Attributes = Block;

    fn describe() -> Descriptor {
        Descriptor {
            id: "my-store".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                Attribute::string("address", "The store's URL.").required(),
                Attribute::string("name", "The name of a random secret.").required(),
                Attribute::passphrase("token", "The API token.").required(),
            ],
        }
    }

    fn check(block: &Block) -> Result<(), String> {
        segment("name", &block.name)?;
        Request::get(&block.address).map(drop)
    }
}

impl KeyProvider for Provider {
    type Metadata = Metadata;

    fn provide(
        block: Block,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let token = reveal(&keys.take("token")?);
        let metadata = match stored {
            Some(stored) => stored,
            None => Metadata {
                version: newest_version(&block, &token)?,
                salt: hex::encode(random_bytes(32)),
            },
        };

        if !is_version(&metadata.version) {
            return Err(Error::invalid_metadata("invalid version"));
        }
        let mut salt = [0; 32];
        hex::decode_to_slice(&metadata.salt, &mut salt)
            .map_err(|_| Error::invalid_metadata("invalid salt"))?;

        let secret = fetch(&block, &token, &metadata.version)?;
        if secret.len() < 32 {
            return Err(Error::failure("the secret must have at least 32 bytes"));
        }

        let secret = conceal_key(&secret);
        let key = hkdf(&secret, &salt, b"my-store", 32, HashFunction::Sha256);
        Ok((key, metadata))
    }
}

fn is_version(text: &str) -> bool {
    (1..=10).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn newest_version(block: &Block, token: &[u8]) -> Result<String, String> {
    let body = fetch(block, token, "versions")?;
    let versions: Result<Vec<u32>, _> = String::from_utf8_lossy(&body)
        .lines()
        .map(str::parse)
        .collect();

    match versions.unwrap_or_default().iter().max() {
        Some(newest) => Ok(newest.to_string()),
        None => Err("the store returned an invalid list of versions".to_owned()),
    }
}

fn fetch(block: &Block, token: &[u8], item: &str) -> Result<Vec<u8>, String> {
    let address = block.address.trim_end_matches('/');
    let path = format!("{}/{item}", block.name);
    let response = Request::get(&format!("{address}/{path}"))?
        .header("authorization", [b"Bearer ", token].concat())
        .send()?;

    match response.status {
        200 => Ok(response.body),
        status => Err(format!("the store returned status {status} for {path}")),
    }
}

keyhost_guest::export_key_provider!(Provider);
