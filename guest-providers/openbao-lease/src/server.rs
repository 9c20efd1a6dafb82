//! Requests to the server. <https://openbao.org/api-docs/#http-status-codes>

use std::collections::BTreeMap;

use keyhost_guest::http::{Request, percent_encode};
use keyhost_guest::log;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use wasip2::clocks::monotonic_clock;

/// The delay before each retry, in nanoseconds.
const BACKOFF: [u64; 2] = [250_000_000, 750_000_000];

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Server {
    pub(crate) address: String,
    pub(crate) namespace: String,
    pub(crate) token: String,
}

/// A request that did not succeed.
pub(crate) struct Failure {
    /// `None` if there was no response.
    status: Option<u16>,
    message: String,
}

impl Failure {
    pub(crate) fn is_denied(&self) -> bool {
        self.status == Some(403)
    }

    /// Whether the server asks for the request again, without having acted on it.
    fn is_postponed(&self) -> bool {
        matches!(self.status, Some(412 | 429))
    }

    fn is_transient(&self) -> bool {
        self.is_postponed() || matches!(self.status, None | Some(500 | 502..))
    }
}

impl From<Failure> for String {
    fn from(failure: Failure) -> Self {
        failure.message
    }
}

impl Server {
    /// Obtains a secret. Other failures than a postponement are not retried, because the first
    /// request may have started a lease.
    pub(crate) fn issue(
        &self,
        path: &str,
        parameters: Option<&BTreeMap<String, String>>,
    ) -> Result<Value, String> {
        let typed = |(name, text): (&String, &String)| match serde_json::from_str(text) {
            Ok(Value::Array(list)) => (name.clone(), Value::Array(list)),
            _ => (name.clone(), json!(text)),
        };
        let body = parameters.map(|it| Value::from_iter(it.iter().map(typed)));
        let send = || self.send(path, path, body.as_ref());
        match retry(send, Failure::is_postponed)? {
            response if response.is_object() => {
                if let warnings @ [_, ..] = &*words(&response["warnings"]) {
                    let message = format!("{} warns: {}", self.address, warnings.join(" "));
                    log::write(log::Level::Warn, &message);
                }
                Ok(response)
            }
            _ => Err(format!("{} returned no secret for {path}", self.address)),
        }
    }

    /// Whether the token may not even look itself up, which the `default` policy allows.
    pub(crate) fn rejects_token(&self) -> bool {
        let lookup = "auth/token/lookup-self";
        (self.send(lookup, lookup, None)).is_err_and(|it| it.is_denied())
    }

    /// Sends a request that is safe to repeat. Messages name `endpoint`, and leave out `suffix`.
    pub(crate) fn insist(
        &self,
        endpoint: &str,
        suffix: &str,
        body: &Value,
    ) -> Result<Value, Failure> {
        let path = [endpoint, suffix].concat();
        retry(
            || self.send(&path, endpoint, Some(body)),
            Failure::is_transient,
        )
    }

    /// Reads `path`, or writes `body` to it. Returns `null` for a response without JSON.
    pub(crate) fn send(
        &self,
        path: &str,
        name: &str,
        body: Option<&Value>,
    ) -> Result<Value, Failure> {
        let response = self.request(path, body).and_then(|it| it.send());
        let response = response.map_err(|message| Failure {
            status: None,
            message,
        })?;
        let (body, address) = (response.json::<Value>().unwrap_or_default(), &self.address);
        let reason = [words(&body["errors"]), words(&body["warnings"])];
        let reason = reason.concat().join(" ");
        let message = match response.status {
            200..300 => return Ok(body),
            300..400 => {
                format!("{address} redirects to another server; set address to that server")
            }
            403 => format!("{address} denied access to {name}; check the token and its policy"),
            404 if reason.is_empty() => format!("{address} has no secret at {name}"),
            405 => format!(
                "{address} does not allow this method for {name}; `parameters` selects between reading and writing"
            ),
            503 if reason.contains("sealed") => format!("{address} is sealed"),
            status if reason.is_empty() => format!("{address} returned status {status}"),
            status => format!("{address} returned status {status}: {reason}"),
        };
        Err(Failure {
            status: Some(response.status),
            message,
        })
    }

    fn request(&self, path: &str, body: Option<&Value>) -> Result<Request, String> {
        let url = format!(
            "{}/v1/{}",
            self.address,
            percent_encode(path).replace("%2F", "/")
        );
        let request = match body {
            Some(body) => Request::new("PUT", &url)?.json(body)?,
            None => Request::get(&url)?,
        };
        let request = request
            .header("x-vault-token", self.token.as_str())
            .header("x-vault-request", "true");
        Ok(match self.namespace.as_str() {
            "" => request,
            namespace => request.header("x-vault-namespace", namespace),
        })
    }
}

/// The words of a list of messages, which may span lines and have bullets.
fn words(messages: &Value) -> Vec<&str> {
    let messages = messages.as_array().into_iter().flatten();
    let words = (messages.flat_map(Value::as_str)).flat_map(str::split_whitespace);
    words.filter(|word| *word != "*").collect()
}

fn retry(
    send: impl Fn() -> Result<Value, Failure>,
    is_repeated: fn(&Failure) -> bool,
) -> Result<Value, Failure> {
    for delay in BACKOFF {
        match send() {
            Err(failure) if is_repeated(&failure) => {
                monotonic_clock::subscribe_duration(delay).block();
            }
            result => return result,
        }
    }
    send()
}

pub(crate) fn check_address(address: &str) -> Result<(), String> {
    let parts = address.trim_end_matches('/').split_once("://");
    let is_origin = |(scheme, host): (&str, &str)| {
        ["http", "https"].contains(&scheme) && !host.contains(['/', '?', '#', '@'])
    };
    match parts.is_some_and(is_origin) {
        true => Ok(()),
        false => Err("address must have the form https://bao.example.com:8200".to_owned()),
    }
}
