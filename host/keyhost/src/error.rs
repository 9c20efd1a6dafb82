//! The library's error type.

mod help;

use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_policy::host_name::HostName;
use keyhost_sandbox::component::Refused;
use keyhost_sandbox::engine::EngineError;
use keyhost_sandbox::plugins::error::CallError;
use keyhost_secrets::message;
use keyhost_storage::StorageError;
use serde::{Deserialize, Serialize};

use crate::envelope::EnvelopeError;
use crate::ephemeral::given::AttributeError;
use crate::key_provider::metadata::{MetadataError, listed};
use crate::key_provider::team::error::TeamError;
use crate::key_provider::weakness::{KeyError, Weakness};
use crate::tofu::{RekeyError, TofuError};
use crate::unit::UnitError;

/// The result of everything that keyhost does.
pub type Result<T> = std::result::Result<T, Error>;

/// Whose fault an [`Error`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Blame {
    /// The operator's configuration is wrong.
    Configuration,
    /// A component was refused before it ran.
    Component,
    /// Anything else.
    Other,
}

/// A failed operation. It displays as a summary, an indented line per cause and optional `help:`
/// lines, and never contains a secret.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration is wrong.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// An attribute that a program gave cannot be used.
    #[error(transparent)]
    Attribute(#[from] AttributeError),

    /// A component was refused before it ran.
    #[error("{place}: {cause}")]
    Refused {
        /// File, line and column of its block.
        place: String,
        /// Why.
        cause: Refused,
    },
    /// The engine does not start on this machine.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// A component does not say what it is, or does not accept its block.
    #[error("{user} cannot be used\n  {cause}")]
    Unusable {
        /// The component or the block.
        user: String,
        /// Why.
        cause: CallError,
    },
    /// A component refused, failed, or was stopped.
    #[error("{user} failed to {action}\n  {cause}")]
    Call {
        /// The component or its block.
        user: String,
        /// What it was to do.
        action: String,
        /// Why it did not.
        cause: CallError,
    },
    /// A lease ended while its values were in use.
    #[error("{user} expired while its values were in use\nhelp: give it a longer lifetime")]
    Ended {
        /// The block.
        user: String,
    },
    /// A lease is too short, or does not end.
    #[error("{0}")]
    Lease(String),
    /// A component violated the contract.
    #[error("the component \"{}\" violated the contract for {address}\n  {breach}", address.kind())]
    Contract {
        /// The key provider.
        address: Address,
        /// What it did.
        breach: String,
    },

    /// Stored metadata is missing or damaged.
    #[error("{address}: {cause}")]
    Metadata {
        /// The key provider.
        address: Address,
        /// Why.
        cause: MetadataError,
    },
    /// The key for new data is one that somebody else could know.
    #[error(
        "the key from the component \"{}\" for {address} may not encrypt new data\n  {weakness}",
        address.kind()
    )]
    Weak {
        /// The key provider.
        address: Address,
        /// Why.
        weakness: Weakness,
    },
    /// A key provider whose keys somebody else could have made is to protect a storage.
    #[error(
        "{0} cannot protect the store\n  anyone with its public keys could replace the store's key\n\
         help: use a passphrase or a symmetric KMS key in the storage block's method"
    )]
    PublicKeys(Address),
    /// A native key provider has no key.
    #[error("{address}: {cause}")]
    Native {
        /// The key provider.
        address: Address,
        /// Why.
        cause: keyhost_native::Error,
    },
    /// A key cannot be computed.
    #[error("cannot compute the key for {address}\n  {cause}")]
    Key {
        /// The key provider.
        address: Address,
        /// Why.
        cause: KeyError,
    },
    /// A key is not the one that it was.
    #[error(
        "the key of {address} has changed\n\
         help: restore the old passphrase, or use the new one in a key provider with another name"
    )]
    ChangedKey {
        /// The key provider.
        address: Address,
    },

    /// The storage failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The storage's key does not open.
    #[error("cannot decrypt the store's key, which may belong to another configuration\n  {0}")]
    StorageKey(Box<Error>),
    /// What encrypts the storage's key is no key of a storage.
    #[error(
        "the store's key is damaged\n\
         help: restore the store from a backup, or delete it and store the tokens again"
    )]
    DamagedStorage,
    /// What was stored, configured or fetched for a host is no token.
    #[error("the token for {host} cannot be {problem}")]
    Token {
        /// The host.
        host: HostName,
        /// What cannot be done with it, and why.
        problem: String,
    },

    /// The file is no state or plan, or what is inside is not.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    /// It is not encrypted, and no `unencrypted` method allows that.
    #[error(
        "the file is not encrypted, and the configuration has no unencrypted method\n\
         help: encrypt it with `keyhost state encrypt`, or add an `unencrypted` fallback"
    )]
    Plain,
    /// One method does not open it.
    #[error("{0}")]
    Method(String),
    /// No method opens it.
    #[error("{}", describe_attempts(attempts, metadata_keys))]
    Closed {
        /// Every method that was tried, and why it failed.
        attempts: Vec<(String, Error)>,
        /// The metadata keys that the file has.
        metadata_keys: Vec<String>,
    },
    /// There is no key to encrypt with.
    #[error("{method} has no key\n  {cause}")]
    NoKey {
        /// The method.
        method: String,
        /// Why.
        cause: Box<Error>,
    },
    /// The method does not encrypt.
    #[error("{method} failed to encrypt\n  {cause}")]
    Seal {
        /// The method.
        method: String,
        /// Why.
        cause: String,
    },
    /// What is encrypted would not open again.
    #[error("{method} cannot decrypt what it just encrypted")]
    Unproven {
        /// The method.
        method: String,
    },
    /// The `keyhost exec` that runs this process said so.
    #[error("{message}")]
    Run {
        /// What it said.
        message: String,
        /// Whose fault it is.
        blame: Blame,
    },
    /// This user could not recover a new key from its metadata.
    #[error(
        "refusing to encrypt with a key that you cannot recover\n  {}",
        message::with_help(&.0.to_string(), Some("check that you may decrypt with this key provider, and that it supports all of its settings"))
    )]
    Unrecoverable(Box<Error>),
    /// The recovery identity cannot decrypt the data key.
    #[error("recovery failed\n  {0}")]
    Recovery(String),
    /// keyhost cannot tell where a state is, or which key it must have.
    #[error(transparent)]
    Unit(#[from] UnitError),
    /// `tofu` or Terragrunt failed.
    #[error(transparent)]
    Tofu(#[from] TofuError),
    /// A state cannot be re-encrypted.
    #[error(transparent)]
    Rekey(#[from] RekeyError),
    /// A team key cannot be used or changed.
    #[error(transparent)]
    Team(#[from] TeamError),
}

/// An error between the agent and its clients, where only the message travels.
pub(crate) fn failure(message: impl ToString) -> Error {
    Error::Run {
        message: message.to_string(),
        blame: Blame::Other,
    }
}

impl Error {
    /// Whose fault it is.
    pub fn blame(&self) -> Blame {
        match self {
            Self::Config(_)
            | Self::PublicKeys(_)
            | Self::Native {
                cause: keyhost_native::Error::Configuration(_),
                ..
            } => Blame::Configuration,
            Self::Unusable { cause, .. } | Self::Call { cause, .. }
                if cause.is_of_configuration() =>
            {
                Blame::Configuration
            }
            Self::Refused { .. } => Blame::Component,
            Self::Run { blame, .. } => *blame,
            Self::Unit(error) => error.blame(),
            Self::Team(error) => error.blame(),
            Self::StorageKey(cause) | Self::Unrecoverable(cause) | Self::NoKey { cause, .. } => {
                cause.blame()
            }
            Self::Closed { attempts, .. } => {
                let mut blamed = attempts.iter().map(|(_, error)| error.blame());
                let first = blamed.next().unwrap_or(Blame::Other);
                match blamed.all(|blame| blame == first) {
                    true => first,
                    false => Blame::Other,
                }
            }
            _ => Blame::Other,
        }
    }
}

fn describe_attempts(attempts: &[(String, Error)], keys: &[String]) -> String {
    let mut text = "no configured method can decrypt the data".to_owned();
    let mut lists_keys = false;
    for (method, error) in attempts {
        text += &format!("\n  {method}: {error}");
        lists_keys |= matches!(
            error,
            Error::Metadata {
                cause: MetadataError::Missing { .. },
                ..
            }
        );
    }
    if !lists_keys && !keys.is_empty() {
        text += &format!("\n  stored metadata: {}", listed(keys));
    }
    message::arrange(&text)
}
