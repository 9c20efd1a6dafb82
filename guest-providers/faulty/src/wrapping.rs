//! A key provider that makes a data key, logs in to `host/cli/tests/data/wrapping_service.py`, and has
//! it wrap that key. A guest overrides one hook of [`Deviation`].

use std::marker::PhantomData;

use keyhost_guest::handles::random_bytes;
use keyhost_guest::http::{Request, nonce};
use keyhost_guest::secrets::{conceal_key, reveal};
use keyhost_guest::{Attribute, Descriptor, Error, Key, KeyProvider, Keys, Plugin};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The hooks with which a guest deviates. The defaults are correct.
pub trait Deviation: 'static {
    /// Whether a new key is unwrapped again, to verify it.
    const VERIFIES: bool = false;

    /// Whether each request has a nonce, which the service accepts only once and must repeat.
    const SENDS_NONCE: bool = false;

    /// Whether each request has a challenge, which the service must return in reverse. That stands
    /// for a signature.
    const SENDS_CHALLENGE: bool = false;

    /// The length of a challenge, in bytes.
    const CHALLENGE_LENGTH: u32 = 16;

    /// Whether the service makes the data key.
    const SERVICE_MAKES_KEY: bool = false;

    /// Whether the data key is sent with its bits inverted, which stands for an encoding that the
    /// suite does not know.
    const INVERTS_KEY: bool = false;

    /// How often a request is repeated after status 429.
    const RETRIES: u32 = 0;

    /// An attribute that is sent with the new key, and stored for the unwrap request.
    const STORED_ATTRIBUTE: Option<&str> = None;

    /// Whether a block must set [`Deviation::STORED_ATTRIBUTE`].
    const REQUIRES_ATTRIBUTE: bool = true;

    /// Makes an ID for a request, which the service must repeat.
    fn request_id() -> Option<Value> {
        None
    }

    /// Makes a data key.
    fn new_key() -> Vec<u8> {
        random_bytes(32)
    }

    /// Edits the body of the wrap request.
    fn wrap(_body: &mut Value) {}

    /// Edits a new key's metadata.
    fn store(_: &mut Metadata) {}

    /// What replaces the body of a response with this error status, if anything.
    fn recover(_verb: &str, _status: u16) -> Option<Value> {
        None
    }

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
    #[serde(flatten)]
    others: Map<String, Value>,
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
    /// The value of [`Deviation::STORED_ATTRIBUTE`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub setting: Option<Value>,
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
        let mut attributes = vec![
            Attribute::string("address", "The service's URL.").required(),
            Attribute::string("key_name", "The master key.").required(),
            Attribute::string("context", "Binds the key to a label.").with_default("none"),
            Attribute::passphrase("token", "The API token.").required(),
        ];
        if let Some(name) = D::STORED_ATTRIBUTE {
            let mut attribute = Attribute::string(name, "Either `first` or `second`.");
            attribute.required = D::REQUIRES_ATTRIBUTE;
            attributes.push(attribute);
        }

        Descriptor {
            attributes,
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
        let Login { session } = post::<D, _>(&block, "login", &token, &json!({}))?;
        let body = json!({ "key_name": block.key_name, "context": block.context });

        let mask = if D::INVERTS_KEY { 0xff } else { 0 };
        let encode = |key: &[u8]| Vec::from_iter(key.iter().map(|byte| byte ^ mask));

        let unwrap = |stored: &Metadata| {
            let mut body = body.clone();
            body["version"] = stored.version.into();
            body["ciphertext"] = stored.ciphertext.clone().into();
            if let Some(name) = D::STORED_ATTRIBUTE {
                body[name] = stored.setting.clone().into();
            }
            D::unwrap(&mut body, stored);
            post::<D, _>(&block, "unwrap", session.as_bytes(), &body)
                .map(|Unwrapped { plaintext }| encode(&plaintext))
        };

        let (key, metadata) = match stored {
            Some(stored) => (unwrap(&stored)?, stored),
            None => {
                let key = if D::SERVICE_MAKES_KEY {
                    let Unwrapped { plaintext } =
                        post::<D, _>(&block, "generate", session.as_bytes(), &body)?;
                    plaintext.to_vec()
                } else {
                    D::new_key()
                };

                let mut body = body.clone();
                body["plaintext"] = encode(&key).into();
                for (name, value) in &block.others {
                    body[name] = value.clone();
                }
                D::wrap(&mut body);

                let mut metadata: Metadata =
                    post::<D, _>(&block, "wrap", session.as_bytes(), &body)?;
                metadata.setting = D::STORED_ATTRIBUTE.map(|name| body[name].clone());
                D::store(&mut metadata);
                if D::VERIFIES && unwrap(&metadata)? != key {
                    return Err(Error::failure("the service wrapped another key"));
                }
                (key, metadata)
            }
        };
        Ok((conceal_key(&D::result(key, &metadata)), metadata))
    }
}

/// Copies the data key of a wrap request as `strncpy` does, which stops at a zero byte.
pub fn cut_at_zero(body: &mut Value) {
    let bytes = body["plaintext"].as_array_mut().expect("a list");
    let length = bytes.len();
    let end = bytes.iter().position(|byte| *byte == 0);
    bytes.truncate(end.unwrap_or(length));
    bytes.resize(length, 0.into());
}

fn post<D: Deviation, T: DeserializeOwned>(
    block: &Block,
    verb: &str,
    credential: &[u8],
    body: &Value,
) -> Result<T, Error> {
    let mut body = body.clone();
    if D::SENDS_NONCE {
        body["nonce"] = nonce(16).into();
    }
    if D::SENDS_CHALLENGE {
        body["challenge"] = nonce(D::CHALLENGE_LENGTH).into();
    }
    if let Some(id) = D::request_id() {
        body["id"] = id;
    }

    let send = || {
        Request::post(&format!("{}/{verb}", block.address))?
            .header("x-token", credential)
            .json(&body)?
            .send()
    };
    let mut response = send()?;
    for _ in 0..D::RETRIES {
        if response.status == 429 {
            response = send()?;
        }
    }

    match response.status {
        200 if !is_response_to(&body, &response.json()?) => {
            Err(Error::failure("the response is for another request"))
        }
        200 => Ok(response.json()?),
        status => D::recover(verb, status)
            .and_then(|body| serde_json::from_value(body).ok())
            .ok_or_else(|| Error::failure(format!("the service returned {status}"))),
    }
}

fn is_response_to(request: &Value, response: &Value) -> bool {
    let mut proof = request["challenge"].clone();
    if let Some(bytes) = proof.as_array_mut() {
        bytes.reverse();
    }

    response["nonce"] == request["nonce"]
        && response["id"] == request["id"]
        && response["proof"] == proof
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
