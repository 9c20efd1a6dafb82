//! An ephemeral resource that leases a token from OpenBao. A guest adds a fault with [`Fault`].

use std::marker::PhantomData;

use keyhost_guest::ephemeral_resource::{Lease, Opened, Output};
use keyhost_guest::http::Request;
use keyhost_guest::secrets::{conceal_text, reveal};
use keyhost_guest::{Attribute, Descriptor, EphemeralResource, Keys, Plugin};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The lifetime of a token without renewal, in seconds.
const LIFETIME: u64 = 600;

/// The hook with which a guest deviates.
pub trait Fault: 'static {
    /// Ends the lease.
    fn close(token: &Token) -> Result<(), String> {
        token.revoke()
    }
}

/// The resource.
pub struct RemoteLease<F>(PhantomData<F>);

/// The block's non-secret attributes.
#[derive(Deserialize)]
pub struct Attributes {
    address: String,
}

/// A token and its server.
#[derive(Serialize, Deserialize)]
pub struct Token {
    address: String,
    /// The secret.
    pub value: String,
}

impl Token {
    /// Revokes the token. The server denies the request if that has already happened.
    pub fn revoke(&self) -> Result<(), String> {
        self.call("revoke-self", &[204, 403]).map(drop)
    }

    fn call(&self, action: &str, expected: &[u16]) -> Result<Value, String> {
        let response = Request::post(&format!("{}/v1/auth/token/{action}", self.address))?
            .header("x-vault-token", self.value.as_str())
            .json(&json!({ "ttl": format!("{LIFETIME}s") }))?
            .send()?;
        match expected.contains(&response.status) {
            true => Ok(response.json().unwrap_or_default()),
            false => Err(format!("{action} returned status {}", response.status)),
        }
    }

    fn parse(private: &str) -> Result<Self, String> {
        serde_json::from_str(private).map_err(|_| "there is no such lease".to_owned())
    }

    fn lease(&self, now: u64) -> Lease {
        Lease {
            private: json!(self).to_string(),
            renew_at: Some(now + LIFETIME),
            ends_at: Some(now + LIFETIME),
        }
    }
}

impl<F: Fault> Plugin for RemoteLease<F> {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::string("address", "The server's URL.").required(),
                Attribute::passphrase("parent", "The token that creates tokens.").required(),
            ],
            ..crate::descriptor()
        }
    }
}

impl<F: Fault> EphemeralResource for RemoteLease<F> {
    fn outputs() -> Vec<Output> {
        vec![Output::secret("token", "The token.")]
    }

    fn open(
        Attributes { address }: Attributes,
        mut keys: Keys,
        now: u64,
    ) -> Result<Opened, String> {
        let value = String::from_utf8_lossy(&reveal(&keys.take("parent")?)).into_owned();
        let mut token = Token { address, value };
        let response = token.call("create", &[200])?;
        let value = response["auth"]["client_token"].as_str();
        token.value = value.ok_or("the response has no token")?.to_owned();
        let secrets = [("token", vec![conceal_text(&token.value).into()])];
        Opened::new(&json!({}), secrets, token.lease(now))
    }

    fn renew(private: &str, now: u64) -> Result<Lease, String> {
        let token = Token::parse(private)?;
        token.call("renew-self", &[200])?;
        Ok(token.lease(now))
    }

    fn close(private: &str) -> Result<(), String> {
        F::close(&Token::parse(private)?)
    }
}
