//! Sends the service a data key that it never filled with random bytes.

use keyhost_faulty_guests::lending::Client;
use keyhost_guest::secrets::conceal_key;
use keyhost_guest::{Descriptor, Error, Key, KeyProvider, Keys, Plugin, http};
use serde_json::{Value, json};

struct Faulty;

impl Plugin for Faulty {
    type Attributes = Client;

    fn describe() -> Descriptor {
        Client::describe()
    }
}

impl KeyProvider for Faulty {
    type Metadata = Value;

    fn provide(client: Client, _: Keys, _: Option<Value>) -> Result<(Key, Value), Error> {
        let key = match client.fault.as_str() {
            "none" => http::nonce(32),
            _ => vec![0; 32],
        };
        let name = http::percent_encode(&format!("{key:?}"));
        client.call("token", &name)?;
        Ok((conceal_key(&key), json!({})))
    }
}

keyhost_guest::export_key_provider!(Faulty);
