//! A client of `host/cli/tests/transcripts/data/acme/service.py`, which finds the master key from
//! the ciphertext. It is correct unless a block sets `stores_key`.

use keyhost_guest::http::Request;
use keyhost_guest::secrets::{conceal_key, reveal};
use keyhost_guest::{Attribute, AttributeType, Descriptor, Error, Key, KeyProvider, Keys, Plugin};
use serde::{Deserialize, Serialize};
use serde_json::json;

struct Acme;

#[derive(Deserialize)]
struct Attributes {
    endpoint: String,
    tenant: String,
    #[serde(default)]
    stores_key: bool,
}

/// The service's response. Without the key, it is the metadata.
#[derive(Serialize, Deserialize)]
struct Ticket {
    /// The version of this format, not of a key.
    version: u8,
    ticket: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    key: Vec<u8>,
}

impl Plugin for Acme {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::string("endpoint", "The service's URL.").required(),
                Attribute::string("tenant", "Selects the master key of new data.").required(),
                Attribute::passphrase("token", "The credential.").required(),
                Attribute::new("stores_key", AttributeType::Bool, "Leaks the key."),
            ],
            ..keyhost_faulty_guests::descriptor()
        }
    }
}

impl KeyProvider for Acme {
    type Metadata = Ticket;

    fn provide(
        attributes: Attributes,
        mut keys: Keys,
        stored: Option<Ticket>,
    ) -> Result<(Key, Ticket), Error> {
        let (path, body) = match stored {
            None => ("issue", json!({ "tenant": attributes.tenant })),
            Some(stored) => ("redeem", json!({ "ticket": stored.ticket })),
        };
        let response = Request::post(&format!("{}/{path}", attributes.endpoint))?
            .header("authorization", reveal(&keys.take("token")?))
            .json(&body)?
            .send()?;
        if response.status != 200 {
            return Err(Error::failure(format!("status {}", response.status)));
        }

        let mut ticket: Ticket = response.json()?;
        let key = conceal_key(&ticket.key);
        if !attributes.stores_key {
            ticket.key.clear();
        }
        Ok((key, ticket))
    }
}

keyhost_guest::export_key_provider!(Acme);
