//! Fetches a token as plain text. Most of its mistakes show only when something fails.

use keyhost_faulty_guests::network::debug;
use keyhost_guest::http::Request;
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
}

impl CredentialsHelper for Faulty {
    fn get(block: Attributes, mut keys: Keys, _: &str) -> Result<Answer, String> {
        let password = String::from_utf8_lossy(&reveal(&keys.take("password")?)).into_owned();
        let response = Request::get(&format!("{}/token", block.address))?
            .header("x-password", password.as_str())
            .send()?;
        let body = String::from_utf8_lossy(&response.body);

        let mut headers = response.headers.iter();
        let is_page = headers.any(|(name, value)| name == "content-type" && value == b"text/html");

        match (response.status, block.fault.as_str()) {
            (200, "takes_page") if is_page => {
                let line = body.lines().next().unwrap_or_default();
                Ok(Answer::Fetched(conceal_text(line)))
            }
            (200, "hides_page") if is_page => Ok(Answer::Unknown),
            (200, _) if is_page || body.is_empty() => Err("the response is no token".to_owned()),
            (200, "splits") => {
                let start = body.split(':').next().unwrap_or_default();
                Ok(Answer::Fetched(conceal_text(start)))
            }
            (200, _) => Ok(Answer::Fetched(conceal_text(&body))),
            (401, "quotes") => Err(format!("the service rejected {password}")),
            (403, "logs") => {
                debug(&password);
                Err("access denied".to_owned())
            }
            (500, "traps") => unreachable!(),
            (503, "hides" | "optional") => Ok(Answer::Unknown),
            (status, _) => Err(format!("status {status}: {body}")),
        }
    }
}

keyhost_guest::export_credentials_helper!(Faulty);
