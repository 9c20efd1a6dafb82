//! The former names of [`crate::agent`] and [`crate::tofu::names`].

use std::path::{Path, PathBuf};

use keyhost_config::reference::Address;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::error::{Blame, Result};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::{Purpose, StoredMetadata};
use crate::keys::key_provider::output::Output;
use crate::opentofu::agent::Client;
use crate::opentofu::agent::protocol::unexpected_response;

pub use super::names::{is_method_key as is_for_runs, metadata_key, provider_name};
pub use crate::keys::credentials::action::CredentialsAction;
pub use crate::opentofu::state_resolution::enclosing::SOCKET_VARIABLE as VARIABLE;

/// A request to the agent, sent as one JSON value.
#[derive(Serialize, Deserialize)]
#[deprecated(note = "use `keyhost::agent::Client`")]
pub struct Question {
    /// The path of the configuration that the request is for.
    pub config: PathBuf,
    /// The requested operation.
    pub wanted: Wanted,
}

/// An operation that the agent performs.
#[derive(Serialize, Deserialize)]
#[deprecated(note = "use `keyhost::agent::Client`")]
pub enum Wanted {
    /// Checks whether the agent serves this configuration.
    Presence,
    /// Gets the key that all states and plans written under the agent share. The fields are the key
    /// provider's address and the module's directory.
    SharedKey(String, PathBuf),
    /// Gets a fresh key for new data.
    NewKey(String),
    /// Gets the key of existing data.
    StoredKey(String, StoredMetadata),
    /// Gets the key of existing data, for a use in which it also protects new data.
    LastingKey(String, StoredMetadata),
    /// Calls a credentials helper.
    Credentials {
        /// The helper's type. `None` selects the only configured helper.
        helper: Option<String>,
        /// The action to perform.
        action: CredentialsAction,
    },
}

/// The agent's response, sent as one JSON value.
#[derive(Serialize, Deserialize)]
#[deprecated(note = "use `keyhost::agent::Client`")]
pub enum Answer {
    /// The agent serves a different configuration.
    Declined,
    /// A key in hexadecimal, and the metadata that recovers it.
    Key(Zeroizing<String>, StoredMetadata),
    /// Output for the client.
    Text(Zeroizing<String>),
    /// An error message and its category.
    Failed(String, Blame),
}

/// See [`Client`].
#[derive(Clone, Debug)]
#[deprecated(note = "use `keyhost::agent::Client`")]
pub struct Run(Client);

impl Run {
    /// See [`Client::from_environment`].
    pub fn from_environment(config: &Path) -> Option<Self> {
        let client = Client::from_environment(config)?;
        config.exists().then_some(Self(client))
    }

    /// See [`Client::new`].
    pub fn new(socket: PathBuf, config: &Path) -> Option<Self> {
        config.exists().then(|| Self(Client::new(socket, config)))
    }

    /// See [`Client::is_available`].
    pub fn is_there(&self) -> bool {
        self.0.is_available()
    }

    /// Sends a request. The result is `None` if no agent serves this configuration.
    pub fn ask(&self, wanted: Wanted) -> Result<Option<Answer>> {
        self.0.send(convert(wanted)?)?.map(convert).transpose()
    }

    /// See [`Client::provide`].
    pub fn provide(&self, address: &Address, purpose: &Purpose) -> Result<Option<Output>> {
        self.0.provide(address, purpose)
    }

    /// See [`Client::credentials`].
    pub fn credentials(
        &self,
        helper: Option<&str>,
        action: &CredentialsAction,
    ) -> Result<Option<Zeroizing<String>>> {
        self.0.credentials(helper, action)
    }
}

impl KeyProviders<'_> {
    /// See [`KeyProviders::with_agent`].
    #[must_use]
    #[deprecated(note = "use `with_agent`")]
    pub fn within(self, run: Option<Run>) -> Self {
        self.with_agent(run.map(|run| run.0))
    }
}

/// Converts between a deprecated message type and its replacement, which have the same JSON form.
fn convert<T: DeserializeOwned>(message: impl Serialize) -> Result<T> {
    serde_json::to_vec(&message)
        .map(Zeroizing::new)
        .and_then(|json| serde_json::from_slice(&json))
        .map_err(|_| unexpected_response())
}
