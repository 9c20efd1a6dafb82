//! A record of `tofu`'s requests to the agent.

use std::path::PathBuf;

use keyhost_config::target::TargetName;

use crate::keys::key_provider::metadata::StoredMetadata;

/// A request from `tofu`. An unencrypted or missing state causes no decryption event.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// The absolute path of the directory in which `tofu` ran.
    pub directory: PathBuf,
    /// The workspace that `tofu` used.
    pub workspace: String,
    /// The target that the request was for, such as the state or the plan.
    pub target: TargetName,
    /// The type of event, with its details.
    pub kind: EventKind,
}

/// The type of an [`Event`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EventKind {
    /// `tofu` received a key for encrypting new data. Holds the key's metadata.
    NewKey(StoredMetadata),
    /// Existing data has this metadata, which is not authenticated.
    Stored(StoredMetadata),
    /// The agent itself decrypted the data.
    #[non_exhaustive]
    Decrypted {
        /// The method that succeeded, as `method.TYPE.NAME`.
        method: String,
        /// The configuration that declares `method`.
        config: PathBuf,
        /// Whether `method` is the primary method of the module's own configuration.
        is_current: bool,
    },
    /// No method decrypts the data. The string is the error message.
    Failed(String),
}
