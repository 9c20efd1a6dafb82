//! The interface that a host implements so that the suite can test a component.

mod ephemeral;
mod kms;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};

pub use ephemeral::{Ephemeral, Lease, Opened};
pub use kms::{Kms, KmsFailure};

/// A kind of plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A source of keys.
    KeyProvider,
    /// A store of tokens.
    CredentialsHelper,
    /// A source of short-lived values that last for one operation.
    EphemeralResource,
}

/// A component under test, with made-up secrets. Each call uses a fresh instance. A [`Failure`] is
/// either the component's own error or the reason why it did not respond.
pub trait Subject: Sync {
    /// The plugin kind.
    fn kind(&self) -> Kind;

    /// The names that the component imports.
    fn imports(&self) -> &[String];

    /// The log messages of this thread's last call, unredacted.
    fn log(&self) -> Vec<String>;

    /// The secrets whose bytes the component saw in this thread's last call: those that it read or
    /// created through the `secrets` interface.
    fn visible_secrets(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }

    /// How many of the component's own HTTP requests have had a 2xx response so far.
    fn successful_requests(&self) -> u64 {
        0
    }

    /// Returns the component's descriptor.
    fn describe(&self) -> Result<Descriptor, Failure>;

    /// Decodes the block that configures the component. References resolve to `keys`, by address.
    fn decode(
        &self,
        syntax: Syntax,
        text: &str,
        keys: &BTreeMap<String, Keys>,
    ) -> Result<Settings, Failure>;

    /// Builds a provider from a configuration, and discards it.
    fn build(&self, settings: &Settings) -> Result<(), Failure>;

    /// Asks a key provider how a key is derived. Every call gets the same random bytes.
    fn decide(&self, settings: &Settings, metadata: Option<&str>) -> Result<Decision, Failure>;

    /// Asks a key provider for a new key or, with `metadata`, for the key that the metadata
    /// describes.
    fn provide(&self, settings: &Settings, metadata: Option<&str>) -> Result<Provided, Failure>;

    /// The operations of a KMS component, if this is one.
    fn kms(&self) -> Option<&dyn Kms> {
        None
    }

    /// Asks a credentials helper where the token for a host comes from: `stored`, `configured`,
    /// `fetched` or `unknown`.
    fn answer(&self, settings: &Settings, host: &str) -> Result<String, Failure>;

    /// Asks a credentials helper whether a client may store or forget a token.
    fn allows(&self, settings: &Settings, host: &str, change: Change) -> Result<(), Failure>;

    /// Configures an ephemeral resource, with its own empty store and a stopped clock. If
    /// `is_seeded`, every call gets the same public random bytes.
    fn ephemeral<'a>(
        &'a self,
        settings: &Settings,
        is_seeded: bool,
    ) -> Result<Box<dyn Ephemeral + 'a>, Failure>;
}

/// A change that a client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Store a token.
    Store,
    /// Delete the stored token.
    Forget,
}

/// A configuration syntax.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// HCL.
    Hcl,
    /// HCL's JSON syntax.
    Json,
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{kind}: {message}")]
pub struct Failure {
    /// The kind.
    pub kind: FailureKind,
    /// The message from the component or the host.
    pub message: String,
}

/// A kind of [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// A configuration does not decode.
    Parsing,
    /// The component returned `invalid-configuration`, or the host refused an input itself.
    InvalidConfiguration,
    /// The component returned `invalid-metadata`, or the host refused the metadata before the
    /// component saw it.
    InvalidMetadata,
    /// The component returned any other error, or the host could not derive its key.
    Failure,
    /// A limit was exceeded.
    Limit,
    /// The component trapped, or violated the contract.
    Trap,
}

impl std::fmt::Display for FailureKind {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(match self {
            Self::Parsing => "a configuration error",
            Self::InvalidConfiguration => "invalid-configuration",
            Self::InvalidMetadata => "invalid-metadata",
            Self::Failure => "a failure",
            Self::Limit => "an exceeded limit",
            Self::Trap => "a trap",
        })
    }
}

/// A summary of a component's descriptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Descriptor {
    /// The component's ID, which is the default type name of its blocks.
    pub id: String,
    /// The version.
    pub version: String,
    /// The number of attributes.
    pub attributes: usize,
    /// Whether the component has an attribute whose value can be invalid: one that is neither a
    /// boolean nor a reference to a key provider.
    pub takes_values: bool,
    /// How the descriptor violates the contract, if it does.
    pub breach: Option<String>,
}

/// The plaintext keys of a referenced key provider. They are test values, not real secrets.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Keys {
    /// The key for new data, in hexadecimal.
    #[serde(deserialize_with = "hexadecimal")]
    #[schemars(with = "String")]
    pub encryption_key: Vec<u8>,
    /// The key for existing data, in hexadecimal. Omit it if there is nothing to decrypt.
    #[serde(default, deserialize_with = "hexadecimal")]
    #[schemars(with = "Option<String>")]
    pub decryption_key: Option<Vec<u8>>,
}

/// Deserializes a hexadecimal key in a case file.
pub(crate) fn hexadecimal<'de, D: Deserializer<'de>, T: From<Vec<u8>>>(
    deserializer: D,
) -> Result<T, D::Error> {
    hex::decode(String::deserialize(deserializer)?)
        .map_err(|_| de::Error::custom("a key must be hexadecimal"))
        .map(T::from)
}

/// A decoded block.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The attributes that are not sensitive.
    pub attributes: Map<String, Value>,
    /// The sensitive attributes.
    pub secrets: Vec<(String, Vec<u8>)>,
    /// The keys of other providers.
    pub keys: Vec<(String, Keys)>,
}

/// A key provider's response, without the key itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The metadata to store.
    pub metadata: Option<String>,
    /// A description of how the key is derived.
    pub made: String,
    /// The reason, if any, why the key may not encrypt new data.
    pub weakness: Option<String>,
    /// The number of instructions executed, as the host counts them.
    pub fuel: u64,
    /// The memory that the call used, including all memories and tables, in bytes.
    pub memory: u64,
}

/// A key from a key provider.
#[derive(Clone, Debug)]
pub struct Provided {
    /// The key.
    pub key: Vec<u8>,
    /// The response that the key was derived from.
    pub decision: Decision,
}
