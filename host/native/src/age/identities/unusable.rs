//! Why a private key cannot be used.

use age::DecryptError;

use crate::age::text::one_line;

/// Completes the message "cannot use KEY: …".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unusable {
    #[error("the passphrase prompt was cancelled")]
    Cancelled,
    #[error("wrong passphrase")]
    WrongPassphrase,
    /// The key needs a passphrase, but either no prompt was allowed, or the process has released
    /// its terminal and has no pinentry.
    #[error("it needs a passphrase")]
    NeedsPrompt,
    /// pinentry failed, and the process cannot prompt on the terminal instead, because it has
    /// released it. Holds pinentry's error.
    #[error("pinentry failed ({0}), and it needs a passphrase")]
    PinentryFailed(String),
    #[error("{0}")]
    Other(String),
}

impl From<String> for Unusable {
    fn from(reason: String) -> Self {
        Self::Other(reason)
    }
}

/// Recovers the `Unusable` that a passphrase-protected SSH key passes through the `age` crate as an
/// I/O error.
impl From<DecryptError> for Unusable {
    fn from(error: DecryptError) -> Self {
        let own = match &error {
            DecryptError::Io(error) => error.get_ref().and_then(|it| it.downcast_ref::<Self>()),
            _ => None,
        };
        match own {
            None | Some(Self::Other(_)) => Self::Other(one_line(error)),
            Some(reason) => reason.clone(),
        }
    }
}
