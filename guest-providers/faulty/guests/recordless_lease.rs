//! Leases a password. Unlike `lending_lease`, it leaves all records to the service.
//!
//! It fetches a token before each revocation. The role `archiver` revokes with another request, and
//! `keeper` leaves the lease open on purpose. So does `late_keeper`, after it has fetched the token.

use keyhost_faulty_guests::lending::Client;
use keyhost_guest::ephemeral_resource::{Lease, Opened, Output};
use keyhost_guest::secrets::conceal_text;
use keyhost_guest::{Descriptor, EphemeralResource, Keys, Plugin};
use serde_json::json;

/// The duration of every lease, in seconds.
const LIFETIME: u64 = 600;

struct Faulty;

impl Plugin for Faulty {
    type Attributes = Client;

    fn describe() -> Descriptor {
        Client::describe()
    }
}

impl EphemeralResource for Faulty {
    fn outputs() -> Vec<Output> {
        vec![Output::secret("password", "The password.")]
    }

    fn open(client: Client, _: Keys, now: u64) -> Result<Opened, String> {
        let response = client.call("open", "")?;
        let id = response["id"].as_str().ok_or("no ID")?;

        let secrets = [("password", vec![conceal_text(id).into()])];
        Opened::new(&json!({}), secrets, lease(&client, id, now))
    }

    fn renew(private: &str, now: u64) -> Result<Lease, String> {
        let (client, id) = parse(private)?;
        client.call("renew", &id)?;
        Ok(lease(&client, &id, now))
    }

    fn close(private: &str) -> Result<(), String> {
        let (mut client, id) = parse(private)?;
        if client.fault == "omits_namespace" {
            client.namespace.clear();
        }

        let action = match client.role.as_str() {
            "keeper" => return Ok(()),
            "archiver" => "archive",
            _ => "close",
        };
        client.call("token", "")?;
        if client.role == "late_keeper" {
            return Ok(());
        }

        match client.call(action, &id) {
            Err(error) if client.fault == "hides_403" && error.ends_with("403") => Ok(()),
            closed => closed.map(drop),
        }
    }
}

fn parse(private: &str) -> Result<(Client, String), String> {
    serde_json::from_str(private).map_err(|_| "there is no such lease".to_owned())
}

fn lease(client: &Client, id: &str, now: u64) -> Lease {
    Lease {
        private: json!([client, id]).to_string(),
        renew_at: Some(now + LIFETIME),
        ends_at: Some(now + LIFETIME),
    }
}

keyhost_guest::export_ephemeral_resource!(Faulty);
