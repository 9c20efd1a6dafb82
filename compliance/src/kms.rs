//! Tests a KMS component without its service, by replaying example exchanges.
//!
//! An [`Exchange`] in the case file is a request and its response. The host generates a random data
//! key, so an exchange has `$KEY` in its place. [`Replay`] remembers the key of a wrap request such
//! as `{"plaintext":"$KEY"}`, and puts it into the unwrap response, so a round trip works without
//! any encryption.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};

use crate::compare::{self, Difference};
use crate::mutate::leaves;

/// The placeholder for the encoded data key in an exchange.
const KEY: &str = "$KEY";

/// The encoded data key that responses contain until a key has been wrapped, so that the metadata
/// of a case can be unwrapped. It is valid in both base64 alphabets.
const EXAMPLE_KEY: &str = "ZXhhbXBsZSBrZXkgb2YgMjQgYnl0ZXMu";

/// How many `$KEY`s of a response are replaced. A case file is untrusted, and could otherwise
/// exhaust memory with many placeholders.
const MAXIMUM_REPLACEMENTS: usize = 8;

/// Maps a URL and a request body to a status and a response body.
pub(crate) type Server<'a> = &'a dyn Fn(&str, &[u8]) -> Result<(u16, Vec<u8>), String>;

/// An example request to a KMS, and its successful response.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Exchange {
    /// The URL of the request.
    pub(crate) url: String,
    /// The request body, a JSON object. The string `"$KEY"` matches the data key.
    #[serde(deserialize_with = "json_object")]
    #[schemars(with = "String")]
    request: Map<String, Value>,
    /// The response body, a JSON object. `$KEY` is replaced with the data key.
    #[serde(deserialize_with = "json_object")]
    #[schemars(with = "String")]
    pub(crate) response: Map<String, Value>,
    /// How the service encodes `$KEY`, according to its API reference.
    pub(crate) encoding: Option<Encoding>,
}

/// An encoding of the data key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Encoding {
    /// The standard alphabet, with padding.
    Base64,
    /// The URL-safe alphabet, without padding.
    Base64Url,
}

impl Encoding {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Base64 => "base64",
            Self::Base64Url => "base64url",
        }
    }
}

fn json_object<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Map<String, Value>, D::Error> {
    serde_json::from_str(&String::deserialize(deserializer)?)
        .map_err(|error| de::Error::custom(format!("expected a JSON object: {error}")))
}

impl Exchange {
    /// Whether this exchange responds to a request. The URL and all fields must be equal, except
    /// that a field that is exactly `$KEY` matches any value.
    pub(crate) fn matches(&self, url: &str, request: &Map<String, Value>) -> bool {
        self.url == url && is_match(&self.request, request)
    }

    /// Checks a request against the exchange that an `[[example]]` expects, and describes the first
    /// difference. Unlike [`Self::matches`], this allows the wildcards of examples, such as `"*"`.
    ///
    /// `encoding` is that property of the component's JSON description of its service.
    pub(crate) fn compare(
        &self,
        url: &str,
        request: &Map<String, Value>,
        encoding: &Value,
    ) -> Result<(), Difference> {
        if self.url != url {
            return Err(Difference::new(format!("the URL {}", self.url), url));
        }
        if let Some(stated) = self.encoding
            && encoding != stated.name()
        {
            return Err(Difference::new(
                format!("the encoding {}", stated.name()),
                encoding,
            ));
        }

        // The data key is random, so its placeholder becomes a wildcard.
        let expected = Value::from(self.request.clone())
            .to_string()
            .replace(KEY, "*");
        compare::exactly(
            "field",
            &serde_json::from_str(&expected).unwrap_or_default(),
            request,
        )
    }

    /// Whether this is the unwrap exchange that belongs to `wrap`: its request has a string, such
    /// as the ciphertext, that only the response to `wrap` can have supplied.
    pub(crate) fn continues(&self, wrap: &Self) -> bool {
        let supplied = &strings(&wrap.response) - &strings(&wrap.request);
        !supplied.is_disjoint(&strings(&self.request))
    }
}

/// The strings at any depth of a body.
fn strings(body: &Map<String, Value>) -> BTreeSet<String> {
    leaves(&Value::from(body.clone()))
        .iter()
        .filter_map(|(_, value)| value.as_str().map(String::from))
        .collect()
}

/// Whether both bodies have the same fields, with matching values. `$KEY` is recognized in nested
/// objects, but not in arrays.
fn is_match(example: &Map<String, Value>, request: &Map<String, Value>) -> bool {
    let has_field = |(name, expected): (&String, &Value)| match (expected, request.get(name)) {
        (_, None) => false,
        (Value::Object(expected), Some(Value::Object(actual))) => is_match(expected, actual),
        (_, Some(actual)) => actual == expected || expected == KEY,
    };
    example.len() == request.len() && example.iter().all(has_field)
}

/// The value in `request` at the position where `example` has `$KEY`.
fn find_key<'a>(example: &Map<String, Value>, request: &'a Map<String, Value>) -> Option<&'a str> {
    example
        .iter()
        .find_map(|(name, expected)| match (expected, request.get(name)?) {
            (Value::Object(expected), Value::Object(actual)) => find_key(expected, actual),
            (_, actual) if expected == KEY => actual.as_str(),
            _ => None,
        })
}

/// The names of a request's fields for an error message, with those of a nested object as
/// `outer.inner`.
fn field_names(request: &Map<String, Value>) -> Vec<String> {
    request
        .iter()
        .flat_map(|(name, value)| match value {
            Value::Object(inner) => inner
                .keys()
                .map(|inner| format!("{name}.{inner}"))
                .collect(),
            _ => vec![name.clone()],
        })
        .collect()
}

/// A fake KMS that answers only the example requests, and remembers the plaintext data key of the
/// last wrap request.
#[derive(Debug)]
pub(crate) struct Replay {
    pub(crate) exchanges: Vec<Exchange>,
    key: Mutex<String>,
}

impl Replay {
    /// Creates a service from the exchanges of a case file.
    pub(crate) fn new(exchanges: Vec<Exchange>) -> Self {
        Self {
            exchanges,
            key: Mutex::new(EXAMPLE_KEY.to_owned()),
        }
    }

    /// Responds to a request, as a [`Server`].
    pub(crate) fn respond(&self, url: &str, body: &[u8]) -> Result<(u16, Vec<u8>), String> {
        let request: Map<_, _> = serde_json::from_slice(body).map_err(|error| error.to_string())?;
        let Some(exchange) = self
            .exchanges
            .iter()
            .find(|exchange| exchange.matches(url, &request))
        else {
            return Err(format!(
                "no [[exchange]] in the case file matches the request to {url} (fields: {})",
                field_names(&request).join(", ")
            ));
        };

        let mut key = self.key.lock();
        // Only a wrap request has the key. An unwrap request gets the remembered one.
        if let Some(sent) = find_key(&exchange.request, &request) {
            sent.clone_into(&mut key);
        }

        let response = Value::from(exchange.response.clone()).to_string();
        let response = response.replacen(KEY, &key, MAXIMUM_REPLACEMENTS);
        Ok((200, response.into_bytes()))
    }

    /// The plaintext data key of the last wrap request, encoded as in that request. Before any wrap
    /// request, it is `EXAMPLE_KEY`.
    pub(crate) fn key(&self) -> String {
        self.key.lock().clone()
    }
}
