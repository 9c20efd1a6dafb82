//! Logs in, and fetches a token with the session's token, which it never conceals.

use keyhost_faulty_guests::network::debug;
use keyhost_guest::http::Request;
use keyhost_guest::secrets::conceal_text;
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
            ],
            ..keyhost_faulty_guests::descriptor()
        }
    }
}

impl CredentialsHelper for Faulty {
    fn get(block: Attributes, _: Keys, _: &str) -> Result<Answer, String> {
        let session = text(Request::get(&format!("{}/login", block.address))?)?;
        match block.fault.as_str() {
            "logs" => debug(&format!("logged in with {session}")),
            "logs_reversed" => debug(&String::from_iter(session.chars().rev())),
            // This is no mistake: the first part of the token is a public ID.
            "logs_id" => debug(session.split('.').next().unwrap_or_default()),
            _ => {}
        }

        let request = Request::get(&format!("{}/token", block.address))?
            .header("authorization", format!("Bearer {session}"));
        if block.fault == "ignores_status" {
            let body = request.send()?.body;
            let token = String::from_utf8_lossy(body.trim_ascii());
            return Ok(Answer::Fetched(conceal_text(&token)));
        }

        match text(request) {
            Ok(token) => Ok(Answer::Fetched(conceal_text(&token))),
            Err(error) if block.fault == "quotes" => Err(format!("{error} for {session}")),
            Err(error) => Err(error),
        }
    }
}

fn text(request: Request) -> Result<String, String> {
    let response = request.send()?;
    match response.status {
        200 if response.body.starts_with(b"<") => Err("the response is a page".to_owned()),
        200 => Ok(String::from_utf8_lossy(response.body.trim_ascii()).into_owned()),
        status => Err(format!("status {status}")),
    }
}

keyhost_guest::export_credentials_helper!(Faulty);
