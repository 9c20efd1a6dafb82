//! A key provider that makes a data key, logs in to `host/cli/tests/data/wrapping_service.py`, and has
//! it wrap that key. A guest overrides one hook of [`Deviation`].

use std::marker::PhantomData;

use keyhost_guest::handles::random_bytes;
use keyhost_guest::http::Request;
use keyhost_guest::secrets::{conceal_key, reveal};
use keyhost_guest::{Attribute, Descriptor, Error, Key, KeyProvider, Keys, Plugin};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The hooks with which a guest deviates. The defaults are correct.
pub trait Deviation: 'static {
    /// Whether a new key is unwrapped again, to verify it.
    const VERIFIES: bool = false;

    /// Makes a data key.
    fn new_key() -> Vec<u8> {
        random_bytes(32)
    }

    /// Edits the body of the wrap request.
    fn wrap(_body: &mut Value) {}

    /// Edits the body of the unwrap request.
    fn unwrap(_body: &mut Value, _stored: &Metadata) {}

    /// The key to return.
    fn result(data_key: Vec<u8>, _: &Metadata) -> Vec<u8> {
        data_key
    }
}

/// The key provider.
pub struct Client<D>(PhantomData<D>);

/// The block's attributes that are not secret.
#[derive(Deserialize)]
pub struct Block {
    address: String,
    key_name: String,
    context: String,
}

/// A wrapped key.
#[derive(Serialize, Deserialize)]
pub struct Metadata {
    /// The master key, for information only.
    pub key_name: String,
    /// The master key's version.
    pub version: u32,
    /// The wrapped key, in base64.
    pub ciphertext: String,
}

#[derive(Deserialize)]
struct Login {
    session: String,
}

#[derive(Deserialize)]
struct Unwrapped {
    plaintext: [u8; 32],
}

impl<D: Deviation> Plugin for Client<D> {
    type Attributes = Block;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::string("address", "The service's URL.").required(),
                Attribute::string("key_name", "The master key.").required(),
                Attribute::string("context", "Binds the key to a label.").with_default("none"),
                Attribute::passphrase("token", "The API token.").required(),
            ],
            ..crate::descriptor()
        }
    }

    fn check(block: &Block) -> Result<(), String> {
        Request::post(&block.address).map(drop)
    }
}

impl<D: Deviation> KeyProvider for Client<D> {
    type Metadata = Metadata;

    fn provide(
        block: Block,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let token = reveal(&keys.take("token")?);
        let Login { session } = post(&block, "login", &token, &json!({}))?;
        let body = json!({ "key_name": block.key_name, "context": block.context });

        let unwrap = |stored: &Metadata| {
            let mut body = body.clone();
            body["version"] = stored.version.into();
            body["ciphertext"] = stored.ciphertext.clone().into();
            D::unwrap(&mut body, stored);
            post(&block, "unwrap", session.as_bytes(), &body)
                .map(|Unwrapped { plaintext }| plaintext.to_vec())
        };

        let (key, metadata) = match stored {
            Some(stored) => (unwrap(&stored)?, stored),
            None => {
                let key = D::new_key();
                let mut body = body.clone();
                body["plaintext"] = key.clone().into();
                D::wrap(&mut body);

                let metadata = post(&block, "wrap", session.as_bytes(), &body)?;
                if D::VERIFIES && unwrap(&metadata)? != key {
                    return Err(Error::failure("the service wrapped another key"));
                }
                (key, metadata)
            }
        };
        Ok((conceal_key(&D::result(key, &metadata)), metadata))
    }
}

fn post<T: DeserializeOwned>(
    block: &Block,
    verb: &str,
    credential: &[u8],
    body: &Value,
) -> Result<T, Error> {
    let response = Request::post(&format!("{}/{verb}", block.address))?
        .header("x-token", credential)
        .json(body)?
        .send()?;

    match response.status {
        200 => Ok(response.json()?),
        status => Err(Error::failure(format!("the service returned {status}"))),
    }
}

/// Exports a [`Client`] with the given items of [`Deviation`].
#[macro_export]
macro_rules! wrapping_client {
    ($($item:item)*) => {
        struct This;

        impl $crate::wrapping::Deviation for This {
            $($item)*
        }

        ::keyhost_guest::export_key_provider!($crate::wrapping::Client<This>);
    };
}
