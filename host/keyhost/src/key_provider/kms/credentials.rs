//! The source of the token for a KMS.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use keyhost_config::components::run_token_command;
use keyhost_native::cloud::{self, TokenSource};
use keyhost_native::{Error, Result, Settings};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;

use super::scheme::Scheme;

pub(super) enum Credentials {
    /// A client certificate or a local proxy may still authenticate the request.
    None,
    Token(Secret),
    Command(TokenCommand),
    Cloud(Box<dyn TokenSource>),
}

pub(super) struct TokenCommand {
    words: Vec<String>,
    directory: PathBuf,
    cached: Mutex<Option<Secret>>,
}

impl Credentials {
    pub(super) fn new(scheme: Scheme, settings: &Settings, host: &str) -> Result<Self> {
        match scheme {
            Scheme::Google => return cloud::google::configure(settings, host).map(Self::Cloud),
            Scheme::Azure => return cloud::azure::configure(settings, host).map(Self::Cloud),
            Scheme::None | Scheme::Bearer | Scheme::XAuthToken => {}
        }
        let words = settings.attributes.get("token_command").cloned();
        let words: Vec<String> =
            serde_json::from_value(words.unwrap_or_default()).unwrap_or_default();
        match (settings.secret("token"), words.is_empty()) {
            (None, true) => Ok(Self::None),
            (Some(token), true) => Ok(Self::Token(token)),
            (None, false) => Ok(Self::Command(TokenCommand {
                words,
                directory: settings.directory.clone(),
                cached: Mutex::default(),
            })),
            (Some(_), false) => Err(Error::Configuration(
                "set either `token` or `token_command`, not both".to_owned(),
            )),
        }
    }

    /// Returns a token. If the service has `rejected` the cached one, a command runs again.
    pub(super) fn token(&self, rejected: Option<&Secret>) -> Result<Option<Secret>> {
        match self {
            Self::None => Ok(None),
            Self::Token(token) => Ok(Some(token.clone())),
            Self::Cloud(source) => source.token().map(Some),
            Self::Command(command) => {
                let mut cached = command
                    .cached
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner);
                if cached.is_none() || cached.as_ref() == rejected {
                    let token = run_token_command(&command.words, &command.directory);
                    *cached = Some(
                        token.map_err(|cause| Error::Failed(format!("token_command: {cause}")))?,
                    );
                }
                Ok(cached.clone())
            }
        }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        match self {
            Self::Cloud(source) => source.warnings(),
            _ => Vec::new(),
        }
    }

    /// Describes the credentials for error messages.
    pub(super) fn identity(&self) -> Option<String> {
        match self {
            Self::None => None,
            Self::Token(_) => Some("the `token` attribute".to_owned()),
            Self::Command(command) => Some(format!(
                "the token printed by {}",
                shown_text::fit(&command.words[0])
            )),
            Self::Cloud(source) => Some(source.identity()),
        }
    }
}
