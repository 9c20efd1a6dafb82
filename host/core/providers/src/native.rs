//! The interface of a native key provider. Like a component, it describes itself, validates its
//! block and provides keys.

pub mod cloud;
pub mod files;
mod prompter;

use std::path::PathBuf;

use keyhost_http::ErrorKind;
use keyhost_secrets::env_path::home;
use keyhost_secrets::message::{Explain, Message, Need, message};
use keyhost_secrets::secret::Secret;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use prompter::{Prompter, Reply, default_prompter};

/// The result of a native key provider's operation.
pub type Result<T> = std::result::Result<T, Error>;

/// Marks the message for a rejected login. The agent keeps its providers, because some logins work
/// only once, so the user must restart it.
pub fn needing_login(message: Message) -> Message {
    message
        .help("after you renew a login, restart any running `keyhost exec`")
        .needing(Need::Login)
}

/// Marks the message for a response whose `status` is 403. Any other message is unchanged.
pub fn if_forbidden(message: Message, status: u16) -> Message {
    if status != 403 {
        return message;
    }
    message.needing(Need::Permission)
}

/// Advice for HTTP 429 and for a server error.
pub const TRY_LATER: &str = "the service is overloaded or unavailable; try again later, or read states with a recovery key and `--recovery-identity FILE`; see docs/states/recovery.md#the-key-service-is-down";

/// Marks the message for a response that says nothing about the user's access, because its `status`
/// is 429 or a server error. Any other message is unchanged.
pub fn if_unavailable(message: Message, status: u16) -> Message {
    if !matches!(status, 429 | 500..) {
        return message;
    }
    message.or_help(Some(TRY_LATER)).needing(Need::Service)
}

/// An error from a native key provider. Messages never contain a credential.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("{}", self.explain())]
#[non_exhaustive]
pub enum Error {
    /// The provider's block is invalid.
    Configuration(Message),
    /// The stored metadata is damaged or belongs to another provider.
    Metadata(Message),
    /// A key could not be generated or decrypted.
    Failed(Message),
    /// This user cannot decrypt the key, although other users might. If the round-trip check of a
    /// new key fails with this error, and only then, the user is treated as having encrypt-only
    /// access.
    AccessDenied(Message),
}

impl Explain for Error {
    fn explain(&self) -> Message {
        match self {
            Self::Configuration(text) | Self::Failed(text) | Self::AccessDenied(text) => {
                text.clone()
            }
            Self::Metadata(reason) => message!("invalid metadata: ", then = reason),
        }
    }
}

const UNREACHABLE: &str = "check the address and the network; if the service is down, a recovery key reads states with `--recovery-identity FILE`; see docs/states/recovery.md#the-key-service-is-down";

impl From<keyhost_http::Error> for Error {
    fn from(error: keyhost_http::Error) -> Self {
        match error.kind() {
            ErrorKind::Configuration => Self::Configuration(error.explain()),
            ErrorKind::Connection | ErrorKind::Timeout => {
                Self::Failed(error.explain().or_help(Some(UNREACHABLE)))
            }
            _ => Self::Failed(error.explain()),
        }
    }
}

/// A configured native key provider, which threads can share.
pub trait KeyProvider: Send + Sync {
    /// Generates a key, and the metadata from which it can be recovered.
    ///
    /// # Errors
    /// [`Error`] if the key cannot be generated or wrapped.
    fn new_key(&self) -> Result<NewKey>;

    /// Recovers the key for stored metadata. This generates no new key, so permission to decrypt is
    /// enough to read.
    ///
    /// # Errors
    /// [`Error`] if the metadata is invalid or the key cannot be decrypted.
    fn stored_key(&self, metadata: &str) -> Result<Secret>;

    /// Describes to the user how new keys are generated.
    fn explain(&self) -> String;

    /// Whether public data suffices to create metadata that this provider accepts. Such a
    /// provider cannot protect the token store.
    fn has_public_keys(&self) -> bool {
        false
    }

    /// Problems with the configuration that are not errors, such as ignored settings. They are
    /// reported once.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Whether creating a key may prompt the user, for example through a program that it starts.
    #[doc(hidden)]
    fn may_prompt(&self) -> bool {
        true
    }

    /// Why some configured recipients get no copy of new keys.
    #[doc(hidden)]
    fn skipped_recipients(&self) -> Vec<String> {
        Vec::new()
    }

    /// Whether this user is known to have credentials for the service, valid or not. Ask after a
    /// request, because some are found only then.
    #[doc(hidden)]
    fn has_credentials(&self) -> bool {
        false
    }

    /// Whether `failure` means that the service accepts this user's login, but does not let it use
    /// the key. This may send a request.
    #[doc(hidden)]
    fn is_denial(&self, failure: &Message) -> bool {
        failure.needs(Need::Permission)
    }

    /// After [`Error::AccessDenied`], whether one of the user's private keys could not be used, for
    /// example because it is unreadable or stayed locked.
    #[doc(hidden)]
    fn has_unusable_key(&self) -> bool {
        false
    }

    /// Describes the source of new keys, on one line and without credentials. A composite provider
    /// stores and compares this string, so it must not change between releases.
    #[doc(hidden)]
    fn service(&self) -> String {
        self.explain()
    }

    /// The service's full name for the master key, once it has created a key. Unlike the block's
    /// name for it, this shows the account.
    #[doc(hidden)]
    fn resolved_key(&self) -> Option<String> {
        None
    }
}

/// A key that may encrypt new data.
#[derive(Clone, Debug)]
pub struct NewKey {
    /// The key.
    pub key: Secret,
    /// The metadata to store: a JSON object.
    pub metadata: String,
}

/// The maximum length of a wrapped key, in bytes. It has to fit in the metadata.
const MAXIMUM_CIPHERTEXT_LENGTH: usize = 32 << 10;

/// Rejects an empty or oversized ciphertext, from which the key could not be recovered later.
pub fn check_ciphertext(ciphertext: &str) -> Result<()> {
    let problem = match ciphertext.len() {
        0 => "an empty ciphertext",
        1..=MAXIMUM_CIPHERTEXT_LENGTH => return Ok(()),
        _ => "a ciphertext that is too long",
    };
    Err(Error::Failed(message!("the service sent {problem}")))
}

/// A decoded configuration block.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The non-secret attributes, including the defaults of those that are not set.
    pub attributes: Map<String, Value>,
    /// The secret attributes.
    pub secrets: Vec<(String, Secret)>,
    /// The base directory for relative paths.
    pub directory: PathBuf,
}

impl Settings {
    /// Deserializes the non-secret attributes.
    #[doc(hidden)]
    pub fn read<T: DeserializeOwned>(&self) -> Result<T> {
        let attributes = Value::Object(self.attributes.clone());
        serde_json::from_value(attributes)
            .map_err(|error| Error::Configuration(Message::new(error)))
    }

    /// Returns a secret attribute. An empty one, such as from an unset variable, counts as absent.
    pub fn secret(&self, name: &str) -> Option<Secret> {
        self.secrets
            .iter()
            .find(|(other, _)| other == name)
            .map(|(_, secret)| secret.clone())
            .filter(|secret| !secret.is_empty())
    }

    /// Resolves a path from the configuration. `~/` is the home directory.
    pub fn path(&self, path: &str) -> PathBuf {
        match (path.strip_prefix("~/"), home()) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => self.directory.join(path),
        }
    }
}

/// Reads the credential file at a path from the configuration.
pub fn read_credential(settings: &Settings, path: &str) -> Result<Secret> {
    files::read_credential(&settings.path(path))
}
