//! Why a call to a guest did not complete.

use std::io;

use keyhost_policy::limits::{Limit, LimitExceeded};
use keyhost_secrets::crypto::kdf::BudgetError;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::shown_text;
use keyhost_storage::StorageError;
use wasmtime::{Store, Trap, WasmBacktrace};
use wasmtime_wasi::I32Exit;

use super::call_state::State;

/// The host stopped a guest, or the guest trapped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
#[non_exhaustive]
pub enum Fault {
    /// The guest exceeded a limit.
    #[error(transparent)]
    Limit(#[from] LimitExceeded),
    /// The guest trapped.
    Trap {
        /// The cause of the trap.
        reason: String,
        /// The innermost named function, if the file has function names.
        function: Option<String>,
    },
    /// The storage backend failed. This ends the call, so that the component cannot hide the
    /// failure.
    Storage(String),
    /// The host could not run the guest.
    Internal(String),
    /// A derivation exceeds the memory budget of the process.
    #[error(transparent)]
    Budget(BudgetError),
}

impl Explain for Fault {
    fn explain(&self) -> Message {
        match self {
            Self::Limit(error) => error.explain(),
            Self::Trap { reason, function } => message!(
                "the component trapped: {reason}{}",
                in_function(function.as_deref())
            ),
            Self::Storage(reason) => Message::parse(reason),
            Self::Internal(reason) => message!("failed to run the component: {reason}"),
            Self::Budget(error) => error.explain(),
        }
    }
}

fn in_function(function: Option<&str>) -> String {
    function.map_or_else(String::new, |name| format!(", in the function {name}"))
}

impl Fault {
    pub(crate) fn internal(error: &wasmtime::Error) -> Self {
        Self::Internal(shown_text::sanitize(&error.root_cause().to_string()))
    }

    /// Classifies the error of a call to a guest.
    pub(crate) fn of(error: &wasmtime::Error, store: &Store<State>) -> Self {
        if let Some(exceeded) = error.downcast_ref::<LimitExceeded>() {
            return Self::Limit(exceeded.clone());
        }
        if let Some(exceeded) = error.downcast_ref::<BudgetError>() {
            return Self::Budget(exceeded.clone());
        }
        if let Some(failure) = error.downcast_ref::<StorageError>() {
            return Self::Storage(failure.to_string());
        }
        let meter = &store.data().meter;
        if let Some(exceeded) = meter.exceeded() {
            return Self::Limit(exceeded.clone());
        }
        let reason = match (error.downcast_ref(), error.downcast_ref()) {
            (Some(Trap::OutOfFuel), _) => {
                return Self::Limit(meter.exceeded_without_value(Limit::Fuel));
            }
            (Some(Trap::Interrupt), _) => {
                return Self::Limit(meter.exceeded_without_value(Limit::Deadline));
            }
            (Some(trap), _) => describe(*trap),
            (None, Some(I32Exit(status))) => format!("exit was called with status {status}"),
            (None, None) if error.root_cause().is::<io::Error>() => return Self::internal(error),
            (None, None) => store.data().sanitize(&error.root_cause().to_string()),
        };
        Self::Trap {
            reason,
            function: error.downcast_ref().and_then(innermost_function),
        }
    }
}

fn describe(trap: Trap) -> String {
    match trap {
        Trap::StackOverflow => "call stack exhausted".to_owned(),
        Trap::UnreachableCodeReached => {
            "unreachable code was executed (a panic or abort)".to_owned()
        }
        other => other
            .to_string()
            .trim_start_matches("wasm trap: ")
            .to_owned(),
    }
}

fn innermost_function(backtrace: &WasmBacktrace) -> Option<String> {
    let named = backtrace
        .frames()
        .iter()
        .find_map(|frame| frame.func_name())?;
    let readable = format!("{:#}", rustc_demangle::demangle(named));
    Some(shown_text::sanitize(&readable))
}
