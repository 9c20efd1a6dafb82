//! A key provider that fetches a key by its name from `host/cli/tests/data/named_key_service.py`.
//! Each guest is another [`Release`] of it.

use std::marker::PhantomData;

use keyhost_guest::http::Request;
use keyhost_guest::secrets::conceal_key;
use keyhost_guest::{Attribute, Descriptor, Error, Key, KeyProvider, Keys, Plugin};
use serde::Deserialize;
use serde_json::{Value, json};

/// What differs between releases.
pub trait Release: 'static {
    /// The body of the request for the key `name`.
    fn body(name: &str) -> Value;
}

/// The key provider.
pub struct Client<R>(PhantomData<R>);

/// The block's attributes.
#[derive(Deserialize)]
pub struct Attributes {
    address: String,
    name: String,
}

impl<R: Release> Plugin for Client<R> {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::string("address", "The server's URL.").required(),
                Attribute::string("name", "A name, or `default`.").required(),
            ],
            ..crate::descriptor()
        }
    }
}

impl<R: Release> KeyProvider for Client<R> {
    type Metadata = Value;

    fn provide(block: Attributes, _: Keys, _: Option<Value>) -> Result<(Key, Value), Error> {
        let response = Request::post(&block.address)?
            .json(&R::body(&block.name))?
            .send()?;
        match response.status {
            200 => Ok((conceal_key(&response.body), json!({}))),
            status => Err(Error::failure(format!("the server returned {status}"))),
        }
    }
}
