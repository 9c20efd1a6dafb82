//! The library's error type.

mod explain;
mod help;

use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_policy::host_name::HostName;
use keyhost_sandbox::component::Refused;
use keyhost_sandbox::engine::EngineError;
use keyhost_sandbox::plugins::error::CallError;
use keyhost_secrets::message::{Explain, Message};
use keyhost_storage::StorageError;
use serde::{Deserialize, Serialize};

use crate::keys::envelope::EnvelopeError;
use crate::keys::ephemeral::given::AttributeError;
use crate::keys::key_provider::metadata::MetadataError;
use crate::keys::key_provider::team::error::TeamError;
use crate::keys::key_provider::weakness::{KeyError, Weakness};
use crate::opentofu::rekey::RekeyError;
use crate::opentofu::runner::error::TofuError;
use crate::opentofu::unit::UnitError;

/// A result with the library's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

/// The category of an [`Error`], according to what is at fault.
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
#[error("{}", self.explain())]
#[non_exhaustive]
pub enum Error {
    /// The configuration is wrong.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// An attribute supplied by the caller is invalid.
    #[error(transparent)]
    Attribute(#[from] AttributeError),

    /// A component was refused before it ran.
    Refused {
        /// The file, line and column of the component's block.
        place: String,
        /// The reason for the refusal.
        cause: Refused,
    },
    /// The WebAssembly engine cannot start on this machine.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// A component failed to describe itself, or rejected its block.
    Unusable {
        /// The name of the component, or the address of its block.
        user: String,
        /// The underlying error.
        cause: CallError,
    },
    /// A call to a component returned an error, trapped, or was stopped at a limit.
    Call {
        /// The name of the component, or the address of its block.
        user: String,
        /// The attempted operation.
        action: String,
        /// The underlying error.
        cause: CallError,
    },
    /// A lease expired while its values were in use.
    Ended {
        /// The address of the ephemeral resource.
        user: String,
    },
    /// A lease is too short, or closing it timed out or could not start.
    Lease(String),
    /// A key provider's component violated the plugin contract.
    Contract {
        /// The key provider.
        address: Address,
        /// A description of the violation.
        breach: String,
    },

    /// Stored metadata is missing or damaged.
    Metadata {
        /// The key provider.
        address: Address,
        /// The underlying error.
        cause: MetadataError,
    },
    /// The key for new data could be known to an attacker.
    Weak {
        /// The key provider.
        address: Address,
        /// The reason that the key is weak.
        weakness: Weakness,
    },
    /// The store's method uses a key provider that encrypts to public keys, so anyone who has those
    /// could forge the store's key.
    PublicKeys(Address),
    /// A native key provider failed.
    Native {
        /// The key provider.
        address: Address,
        /// The underlying error.
        cause: keyhost_native::Error,
    },
    /// A key cannot be computed.
    Key {
        /// The key provider.
        address: Address,
        /// The underlying error.
        cause: KeyError,
    },
    /// The key that a provider recovers from the metadata saved in the store no longer matches the
    /// digest saved with that metadata.
    ChangedKey {
        /// The key provider.
        address: Address,
    },

    /// The store failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The store's key cannot be decrypted.
    StorageKey(Box<Error>),
    /// The store's key or a stored key record is malformed.
    DamagedStorage,
    /// The stored, configured or fetched token for a host name, such as a registry's, is unusable.
    Token {
        /// The host name that the token is for.
        host: HostName,
        /// The failed operation and its cause.
        problem: String,
    },

    /// The file, or its decrypted content, is not a valid state or plan.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    /// The file is unencrypted, and no `unencrypted` method allows that.
    Plain,
    /// One method cannot process the data.
    Method(String),
    /// No configured method can decrypt the data.
    Closed {
        /// Every method that was tried, and why it failed.
        attempts: Vec<(String, Error)>,
        /// The file's metadata keys.
        metadata_keys: Vec<String>,
    },
    /// There is no key to encrypt with.
    NoKey {
        /// The method.
        method: String,
        /// The underlying error.
        cause: Box<Error>,
    },
    /// The method failed to encrypt.
    Seal {
        /// The method.
        method: String,
        /// The underlying error.
        cause: String,
    },
    /// The method failed the round-trip check: it could not decrypt its own ciphertext.
    Unproven {
        /// The method.
        method: String,
    },
    /// An error that has only a message, such as one from the agent of `keyhost exec`.
    #[doc(hidden)]
    Other {
        /// The error message.
        message: Message,
        /// The error's category.
        blame: Blame,
    },
    /// An error that has only a text.
    #[deprecated(note = "keyhost no longer returns it; use `Error::blame` and `Display`")]
    Run {
        /// The error message.
        message: String,
        /// The error's category.
        blame: Blame,
    },
    /// This user could not recover a new key from its metadata.
    Unrecoverable(Box<Error>),
    /// The recovery identity cannot decrypt the data key.
    Recovery(String),
    /// keyhost cannot determine where a state is, or which key it must have.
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

/// Creates an error that has only a message, like the errors that the agent sends to its clients.
pub(crate) fn failure(message: impl Explain) -> Error {
    Error::Other {
        message: message.explain(),
        blame: Blame::Other,
    }
}

/// Like [`failure`], for an error of a type that never has advice.
pub(crate) fn plain_failure(error: impl std::error::Error) -> Error {
    failure(Message::new(error))
}

impl Error {
    /// Returns the category of this error.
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
            #[allow(deprecated)]
            Self::Other { blame, .. } | Self::Run { blame, .. } => *blame,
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
