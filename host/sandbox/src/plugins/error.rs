//! Why a call of a component gave nothing.

use std::fmt;

use keyhost_policy::descriptor::InvalidDescriptor;
use keyhost_policy::limits::LimitExceeded;
use wasmtime::Store;

use crate::call_state::State;
use crate::fault::Fault;

/// A kind of error that a component answers with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// Of `check`.
    InvalidConfiguration,
    /// `invalid-metadata`, of key providers.
    InvalidMetadata,
    /// Anything else.
    Failure,
    /// The answer breaks the contract.
    Contract,
}

/// What stands before the component's text.
impl fmt::Display for ErrorKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::InvalidConfiguration => "invalid configuration: ",
            Self::InvalidMetadata => "invalid metadata: ",
            Self::Failure => "",
            Self::Contract => "contract violation: ",
        })
    }
}

/// Why a call gave nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The component answered with an error. Its text is redacted.
    #[error("{kind}{message}")]
    Guest {
        /// The kind.
        kind: ErrorKind,
        /// The text.
        message: String,
    },
    /// The component was stopped.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// Its descriptor breaks the contract.
    #[error(transparent)]
    Descriptor(#[from] InvalidDescriptor),
}

impl CallError {
    /// An error that a component answered with.
    pub fn guest(kind: ErrorKind, message: String) -> Self {
        Self::Guest { kind, message }
    }

    /// Whether whoever wrote the configuration can mend it.
    pub fn is_of_configuration(&self) -> bool {
        let kind = ErrorKind::InvalidConfiguration;
        matches!(self, Self::Guest { kind: found, .. } if *found == kind)
    }

    /// The same, of no particular kind.
    pub(super) fn failure(message: String) -> Self {
        Self::guest(ErrorKind::Failure, message)
    }

    /// An answer that breaks the contract.
    pub fn contract(breach: String) -> Self {
        Self::guest(ErrorKind::Contract, breach)
    }

    /// Tells why a call gave nothing. A component that met a limit may tell it in its own
    /// words; the host's count.
    pub(super) fn of(error: &wasmtime::Error, store: &Store<State>) -> Self {
        let state = store.data();
        match (error.downcast_ref(), state.meter.exceeded()) {
            (Some(Self::Guest { .. }), Some(exceeded)) => exceeded.clone().into(),
            (Some(Self::Guest { kind, message }), None) => Self::guest(*kind, state.fit(message)),
            _ => Fault::of(error, store).into(),
        }
    }
}

impl From<LimitExceeded> for CallError {
    fn from(exceeded: LimitExceeded) -> Self {
        Self::Fault(exceeded.into())
    }
}
