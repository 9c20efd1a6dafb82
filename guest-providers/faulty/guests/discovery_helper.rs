//! Fetches a discovery document, and sends its password only in the second request.

use base64::prelude::{BASE64_STANDARD, Engine};
use keyhost_guest::http::{Request, percent_encode};
use keyhost_guest::secrets::{conceal_text, reveal};
use keyhost_guest::{Answer, Attribute, CredentialsHelper, Descriptor, Keys, Plugin};
use serde::Deserialize;

struct Faulty;

#[derive(Deserialize)]
struct Attributes {
    address: String,
    fault: String,
}

impl Plugin for Faulty {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::string("address", "The server's URL.").required(),
                Attribute::string("fault", "The mistake.").required(),
                Attribute::passphrase("password", "The password.").required(),
            ],
            ..keyhost_faulty_guests::descriptor()
        }
    }

    fn check(block: &Attributes) -> Result<(), String> {
        match block.fault.as_str() {
            "unchecked_address" => Ok(()),
            _ => Request::get(&block.address).map(drop),
        }
    }
}

impl CredentialsHelper for Faulty {
    fn get(block: Attributes, mut keys: Keys, _: &str) -> Result<Answer, String> {
        let address = &block.address;
        let discovery = Request::get(&format!("{address}/discovery"))?.send()?;
        if discovery.status != 200 {
            return Err(format!("status {}", discovery.status));
        }

        let password = String::from_utf8_lossy(&reveal(&keys.take("password")?)).into_owned();
        let url = format!("{address}/token");
        let request = match block.fault.as_str() {
            "ignores_password" => Request::get(&url)?,
            "unescaped_query" => Request::get(&format!("{url}?password={password}"))?,
            "unescaped_json" => Request::get(&url)?.body(format!(r#"{{"password":"{password}"}}"#)),
            // This is no mistake, but the request does not show the password.
            "basic" => {
                let login = BASE64_STANDARD.encode(format!("user:{password}"));
                Request::get(&url)?.header("authorization", format!("Basic {login}"))
            }
            _ => Request::get(&format!("{url}?password={}", percent_encode(&password)))?,
        };

        let response = request.send()?;
        match response.status {
            200 => {
                let token = String::from_utf8_lossy(response.body.trim_ascii());
                Ok(Answer::Fetched(conceal_text(&token)))
            }
            401 | 403 if block.fault == "hides_denial" => Ok(Answer::Unknown),
            status => Err(format!("status {status}")),
        }
    }
}

keyhost_guest::export_credentials_helper!(Faulty);
