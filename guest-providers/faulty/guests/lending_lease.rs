//! Leases a password, and keeps a record of each open lease.

use keyhost_faulty_guests::lending::Client;
use keyhost_guest::ephemeral_resource::{Lease, Opened, Output, open_bucket};
use keyhost_guest::secrets::conceal_text;
use keyhost_guest::{Descriptor, EphemeralResource, Keys, Plugin};
use serde_json::{Value, json};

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
        if client.fault == "ignores_login" {
            client.call("token", "")?;
        }
        let response = client.call("open", "")?;
        let id = response["id"].as_str().ok_or("no ID")?;
        open_bucket()?.set(id, b"open")?;
        let secrets = [("password", vec![conceal_text(id).into()])];
        Opened::new(&json!({}), secrets, lease(&client, &response, now))
    }

    fn renew(private: &str, now: u64) -> Result<Lease, String> {
        let (mut client, id) = parse(private)?;
        let record = open_bucket()?.get(&id)?;
        assert!(record.is_some() || client.fault != "traps_when_closed");
        record.ok_or("the lease is closed")?;
        let mut response = client.call("renew", &id)?;
        match client.fault.as_str() {
            "drops_namespace" => client.namespace.clear(),
            "assumes_duration" => response["ttl_ms"] = 600_000.into(),
            "shortens" => response["ttl_ms"] = 30_000.into(),
            _ => {}
        }
        Ok(lease(&client, &response, now))
    }

    fn close(private: &str) -> Result<(), String> {
        let ((client, id), bucket) = (parse(private)?, open_bucket()?);
        if bucket.get(&id)?.is_none() {
            return Ok(());
        }
        let (action, name) = match client.fault.as_str() {
            "closes_all" | "singleton" => ("clear", ""),
            _ => ("close", id.as_str()),
        };
        let closed = client.call(action, name).map(drop);
        if closed.is_ok() || client.fault == "forgets_too_soon" {
            bucket.delete(&id)?;
        }
        match closed {
            Err(error) if client.fault == "hides_500" && error.ends_with("500") => Ok(()),
            closed => closed,
        }
    }
}

fn parse(private: &str) -> Result<(Client, String), String> {
    serde_json::from_str(private).map_err(|_| "there is no such lease".to_owned())
}

fn lease(client: &Client, response: &Value, now: u64) -> Lease {
    let unit = if client.fault == "wrong_unit" {
        1
    } else {
        1_000
    };
    let end = response["ttl_ms"].as_u64().map(|ttl| {
        let granted = ttl / unit;
        now + match client.fault.as_str() {
            "limits_itself" => granted.min(5),
            "keeps_margin" => granted.saturating_sub(300).max(1),
            _ => granted,
        }
    });
    Lease {
        private: json!([client, response["id"]]).to_string(),
        renew_at: end.filter(|_| !matches!(client.fault.as_str(), "singleton" | "unrenewable")),
        ends_at: end,
    }
}

keyhost_guest::export_ephemeral_resource!(Faulty);
