//! A worked example: a block, and the results that its author expects.

use std::collections::BTreeMap;

use keyhost_policy::host_name::HostName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::http::Entry;
use super::{Answer, CaseFile};
use crate::kms::Exchange;

/// A block, and the results that it must give.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Example {
    /// The position in the case file, in bytes.
    #[serde(skip)]
    pub(super) offset: usize,
    #[serde(skip)]
    pub(crate) line: usize,
    /// Attributes that override those of the main block. `"${null}"` unsets one.
    #[serde(default)]
    pub(crate) attributes: BTreeMap<String, Value>,
    /// For a derivation provider: the derivations of a new key, each after that of its input.
    pub(crate) derives: Option<Vec<Derivation>>,
    /// For a KMS provider: the wrap request, and the unwrap request that its response leads to.
    pub(crate) exchange: Option<Vec<Exchange>>,
    /// For a helper: the host whose token is requested.
    pub(crate) host: Option<String>,
    /// The token that the helper fetches.
    pub(crate) token: Option<String>,
    /// The source of the helper's token.
    pub(crate) answer: Option<Answer>,
    /// The helper, the lease's `open`, or the request for a new key returns an error.
    pub(crate) fails: Option<Fails>,
    /// For a lease: the result of `open`, at 2027-01-15T08:00:00Z (Unix time 1800000000).
    pub(crate) open: Option<Open>,
    /// The result of `renew`, halfway to the renewal time. Without it, the lease is not renewed.
    pub(crate) renew: Option<Renew>,
    /// The result of `close`, if it is an error.
    pub(crate) close: Option<Close>,
    /// Every request of the helper or lease, with its response.
    #[serde(default)]
    pub(crate) http: Vec<Entry>,
}

impl Example {
    /// Checks that the example states one result, for the kind of component that `cases` are for.
    pub(super) fn validate(&self, cases: &CaseFile) -> Result<(), &'static str> {
        let results = [
            self.derives.is_some(),
            self.exchange.is_some(),
            self.token.is_some(),
            self.answer.is_some(),
            self.open.is_some(),
            self.fails.is_some(),
        ];
        if results.iter().filter(|is_stated| **is_stated).count() != 1 {
            return Err(
                "an example needs exactly one of `derives`, `exchange`, `token`, `answer`, `open` and `fails`",
            );
        }

        let is_helper = self.host.is_some() || self.token.is_some() || self.answer.is_some();
        // Every kind has `fails`, and the file of a helper or lease may have an unused [provide].
        let refuses_key = self.fails.is_some()
            && cases.provide.is_some()
            && !is_helper
            && cases.ephemeral.is_none();
        let is_key = self.derives.is_some() || self.exchange.is_some() || refuses_key;
        if is_key && (is_helper || !self.http.is_empty()) {
            return Err("a key provider's example cannot have `host` or `http`");
        }
        if self.http.iter().any(|entry| entry.then.is_some()) {
            return Err("only a [[service]] entry can have `then`");
        }
        if self.exchange.as_ref().is_some_and(|list| list.len() != 2) {
            return Err("`exchange` needs two entries: the wrap request, then the unwrap request");
        }
        if self.open.is_none() && (self.renew.is_some() || self.close.is_some()) {
            return Err("`renew` and `close` need `open`");
        }

        if is_key && cases.provide.is_none() {
            return Err("`derives` and `exchange` need a [provide] section");
        }
        if is_helper && (self.host.is_none() || self.open.is_some() || cases.helper.is_none()) {
            return Err(
                "a helper's example needs `host` and a [helper] section, and cannot have `open`",
            );
        }
        if let Some(host) = &self.host
            && host.parse::<HostName>().is_err()
        {
            return Err(
                "`host` must be a host name with an optional port, such as registry.example.com",
            );
        }
        if !is_key && !is_helper && cases.ephemeral.is_none() {
            return Err("this example needs `host`, or a [provide] or [ephemeral] section");
        }

        Ok(())
    }

    pub(crate) fn has_failure(&self) -> bool {
        self.fails.is_some()
            || self.close.is_some()
            || self
                .renew
                .as_ref()
                .is_some_and(|renew| renew.fails.is_some())
    }
}

/// A call of a key derivation function, with any of its arguments.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Derivation {
    function: Function,
    iterations: Option<u32>,
    memory_kib: Option<u32>,
    parallelism: Option<u32>,
    length: Option<u32>,
    hash: Option<Hash>,
    /// A string, or `{ length = BYTES }`.
    info: Option<Value>,
    /// A string, or `{ length = BYTES }`.
    salt: Option<Value>,
}

#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Function {
    Pbkdf2,
    Argon2id,
    Hkdf,
}

#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Hash {
    Sha256,
    Sha512,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Open {
    /// Any of the outputs, including secret ones.
    #[serde(default)]
    pub(crate) values: Map<String, Value>,
    pub(crate) renew_in: Option<Delay>,
    pub(crate) ends_in: Option<Delay>,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Renew {
    pub(crate) renew_in: Option<Delay>,
    pub(crate) ends_in: Option<Delay>,
    pub(crate) fails: Option<Fails>,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Close {
    pub(crate) fails: Fails,
}

/// A number of seconds after the call, or `"never"`.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(try_from = "Value")]
pub(crate) struct Delay(Value);

impl TryFrom<Value> for Delay {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        if !value.is_u64() && value != "never" {
            return Err("expected a number of seconds, or \"never\"");
        }
        Ok(Self(value))
    }
}

/// `true`, or a part of the error message.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(try_from = "Value")]
pub(crate) struct Fails(pub(crate) String);

impl TryFrom<Value> for Fails {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        match value {
            Value::Bool(true) => Ok(Self(String::new())),
            Value::String(text) => Ok(Self(text)),
            _ => Err("expected true, or a part of the error message"),
        }
    }
}
