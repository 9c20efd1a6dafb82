//! The only reasons for which a command may fail, or a data source may refuse its state.

use crate::refusal::Cause;
use crate::rules::Rule;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Refusal {
    /// The state is unencrypted, and the data source has no method for that.
    Unencrypted,
    /// No method of the data source has the state's key.
    OtherKey,
    /// The same with a committed block, whose methods `tofu` may try itself, even under `exec`.
    OtherKeyForBlock,
    /// The state is encrypted, and the committed block has only `unencrypted` for it.
    NoKeyForBlock,
    /// The wrapper's `TF_ENCRYPTION` allows unencrypted states that the module must refuse.
    WeakWrapper,
    /// The configuration gives a team key a fallback that outsiders can forge.
    Fallback,
    /// The committed block accepts more than the configuration.
    Block,
    /// A person who was removed from a key provider can still read the consumer's state.
    RemovedReader,
    /// Standard output cannot be written.
    WriteError,
    /// A signal ended keyhost.
    Killed,
}

impl Cause for Refusal {
    fn phrases(self) -> &'static [&'static str] {
        match self {
            Self::Unencrypted => &["unencrypted payload without unencrypted method"],
            Self::OtherKey => &["cannot decrypt a terraform_remote_state"],
            Self::OtherKeyForBlock => &[
                "cannot decrypt a terraform_remote_state",
                "no decryption key available",
                "missing metadata",
                "keyhost.team does not have",
            ],
            Self::NoKeyForBlock => &["decryption failed for all provided methods"],
            Self::WeakWrapper => &["requires encrypted remote states"],
            Self::Fallback => &["the fallback method."],
            Self::Block => &["the module's own `encryption` block"],
            Self::RemovedReader => &["can read it, but is not configured"],
            Self::WriteError => &["File too large"],
            Self::Killed => &["SIGKILL"],
        }
    }

    fn rule(self) -> Option<Rule> {
        match self {
            Self::Unencrypted
            | Self::OtherKey
            | Self::OtherKeyForBlock
            | Self::NoKeyForBlock
            | Self::WeakWrapper => Some(Rule::OwnMethods),
            Self::Fallback
            | Self::Block
            | Self::RemovedReader
            | Self::WriteError
            | Self::Killed => None,
        }
    }
}
