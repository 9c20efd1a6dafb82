//! Tests a KMS component without its service, by replaying example exchanges.

use std::sync::{Mutex, PoisonError};

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};

/// Stands for the encoded data key in an exchange.
const KEY: &str = "$KEY";

/// The key of example metadata. It is valid in both base64 alphabets.
const EXAMPLE_KEY: &str = "ZXhhbXBsZSBrZXkgb2YgMjQgYnl0ZXMu";

/// Answers a URL and a request body with a status and a response body.
pub type Server<'a> = &'a dyn Fn(&str, &[u8]) -> Result<(u16, Vec<u8>), String>;

/// An example request to a KMS, and its successful response.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Exchange {
    /// The URL of the request.
    url: String,
    /// The request body, a JSON object. The string `"$KEY"` matches the data key.
    #[serde(deserialize_with = "json_object")]
    #[schemars(with = "String")]
    request: Map<String, Value>,
    /// The response body, a JSON object. `$KEY` is replaced with the data key.
    #[serde(deserialize_with = "json_object")]
    #[schemars(with = "String")]
    response: Map<String, Value>,
}

fn json_object<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Map<String, Value>, D::Error> {
    serde_json::from_str(&String::deserialize(deserializer)?)
        .map_err(|error| de::Error::custom(format!("expected a JSON object: {error}")))
}

impl Exchange {
    fn matches(&self, url: &str, request: &Map<String, Value>) -> bool {
        let has = |(name, expected): (&String, &Value)| {
            request
                .get(name)
                .is_some_and(|value| value == expected || expected == KEY)
        };
        self.url == url && self.request.len() == request.len() && self.request.iter().all(has)
    }
}

/// A service that answers only the example requests, and remembers the last wrapped key.
#[derive(Debug)]
pub struct Replay {
    exchanges: Vec<Exchange>,
    key: Mutex<String>,
}

impl Replay {
    /// Creates a service from the exchanges of a case file.
    pub fn new(exchanges: Vec<Exchange>) -> Self {
        Self {
            exchanges,
            key: Mutex::new(EXAMPLE_KEY.to_owned()),
        }
    }

    /// Answers a request, as a [`Server`].
    pub fn respond(&self, url: &str, body: &[u8]) -> Result<(u16, Vec<u8>), String> {
        let request: Map<_, _> = serde_json::from_slice(body).map_err(|error| error.to_string())?;
        let Some(exchange) = self
            .exchanges
            .iter()
            .find(|exchange| exchange.matches(url, &request))
        else {
            let names: Vec<_> = request.keys().map(String::as_str).collect();
            return Err(format!(
                "no [[exchange]] in the case file matches the request to {url} (fields: {})",
                names.join(", ")
            ));
        };
        let mut key = self.key.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((name, _)) = exchange.request.iter().find(|(_, value)| *value == KEY) {
            *key = request[name].as_str().unwrap_or_default().to_owned();
        }
        let response = Value::from(exchange.response.clone()).to_string();
        // The limit keeps an untrusted case file from exhausting memory.
        Ok((200, response.replacen(KEY, &key, 8).into_bytes()))
    }

    /// The last wrapped key, as it was encoded in the request.
    pub(crate) fn key(&self) -> String {
        self.key
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}
