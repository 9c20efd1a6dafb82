//! The library's error type, with its causes, messages and general help.

pub use keyhost_keys::error::{
    Blame, BudgetError, CallError, CryptoError, EngineError, Error, ErrorKind, Fault,
    InterfaceError, InvalidDescriptor, InvalidHost, LimitExceeded, ParseAddressError,
    ParseDigestError, Refused, Result, StorageError,
};
pub use keyhost_secrets::message::{Advice, Command, Explain, Message, Need};
