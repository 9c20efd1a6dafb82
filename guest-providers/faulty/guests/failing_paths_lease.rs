//! Leases a key whose ID is public. Most of its mistakes show only when something fails.

use keyhost_faulty_guests::lending::Client;
use keyhost_faulty_guests::network::debug;
use keyhost_guest::ephemeral_resource::{Lease, Opened, Output, OutputType};
use keyhost_guest::secrets::conceal_text;
use keyhost_guest::{Descriptor, EphemeralResource, Keys, Plugin};
use serde_json::json;

struct Faulty;

impl Plugin for Faulty {
    type Attributes = Client;

    fn describe() -> Descriptor {
        Client::describe()
    }
}

impl EphemeralResource for Faulty {
    fn outputs() -> Vec<Output> {
        vec![
            Output::secret("key", "The key."),
            Output::new("id", OutputType::String, "Its ID."),
        ]
    }

    fn open(client: Client, _: Keys, now: u64) -> Result<Opened, String> {
        let response = match client.call("open", "") {
            // An error without a status is one of the parser.
            Err(error) if client.fault == "takes_any_body" && error.contains("JSON") => {
                json!({ "key": "none", "end": "2027-01-15T09:00:00Z" })
            }
            result => result?,
        };
        let [id, key, end] =
            ["id", "key", "end"].map(|name| response[name].as_str().unwrap_or_default());
        let name = match client.fault.as_str() {
            "revokes_by_key" => key,
            _ => id,
        };
        let private = json!([client, name]).to_string();

        if key.is_empty() || end < "2000" || !end.ends_with('Z') {
            if client.fault != "abandons" && !name.is_empty() {
                Self::close(&private)?;
            }
            if client.fault == "quotes" {
                return Err(format!("unusable response: {response}"));
            }
            return Err("unusable response".to_owned());
        }

        if client.fault == "logs_reversed" {
            debug(&String::from_iter(key.chars().rev()));
        }

        // This is a mistake if the service can grant less.
        let lease = Lease {
            private,
            renew_at: None,
            ends_at: Some(now + 3_600),
        };
        let secrets = [("key", vec![conceal_text(key).into()])];
        Opened::new(&json!({ "id": id }), secrets, lease)
    }

    fn close(private: &str) -> Result<(), String> {
        let (client, id): (Client, String) =
            serde_json::from_str(private).map_err(|_| "there is no such lease")?;
        client.call("close", &id).map(drop)
    }
}

keyhost_guest::export_ephemeral_resource!(Faulty);
