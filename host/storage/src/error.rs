//! Storage errors.

use std::time::Duration;

/// The maximum length of a value, in bytes. It also applies to reads, because another program may
/// have stored a longer value.
pub(crate) const MAXIMUM_VALUE_LENGTH: usize = 8 << 20;

/// A storage operation failed. Messages never contain stored values or passwords. If
/// they name the store's location, it is a file path or `HOST:PORT`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// The Redis URL is invalid. Holds the reason.
    #[error("invalid Redis URL\n  {0}\nhelp: use redis://HOST:PORT, or rediss://HOST:PORT for TLS")]
    Address(String),
    /// The CA certificate file is unusable. Holds the path and the reason.
    #[error(
        "the certificate file {0} cannot be used\n  {1}\n\
         help: use a PEM file with the server's CA certificate"
    )]
    Authority(String, String),
    /// The server is unreachable or refuses to serve. Holds the location, and the reason with
    /// advice.
    #[error("the store at {0} is not available\n  {1}")]
    Unavailable(String, String),
    /// Another process held the file's lock for longer than the timeout.
    #[error(
        "another process has locked the store {0} for more than {seconds} s\n\
         help: stop that process, or try again later",
        seconds = .1.as_secs_f32()
    )]
    Busy(String, Duration),
    /// The file is not a valid store, and was not replaced. Holds the path and the reason.
    #[error("the store {0} is damaged\n  {1}\nhelp: restore it from a backup, or move it away")]
    Damaged(String, String),
    /// Another user could read or change the file or its directory.
    #[error(
        "refusing to use {0} for the store\n  {1}\n\
         help: you must own the file and its directory; set their modes to 600 and 700"
    )]
    Insecure(String, String),
    /// A value exceeds the maximum length.
    #[error(
        "a value for the store at {0} exceeds the limit of {limit} bytes",
        limit = MAXIMUM_VALUE_LENGTH
    )]
    TooLong(String),
    /// No path is configured for the store, and there is no default location.
    #[error(
        "cannot locate the store\n\
         help: set HOME, or set `path` in the `storage \"file\"` block"
    )]
    Nowhere,
    /// An entry failed to decrypt. Holds the entry's name, as `KEY in BUCKET`.
    #[error(
        "cannot decrypt the store's entry {0}\n  the entry was modified, or encrypted with another key\n\
         help: delete it, or restore the store from a backup"
    )]
    Changed(String),
    /// A read or write failed. Holds the location and the reason.
    #[error("the store at {0} failed\n  {1}")]
    Failed(String, String),
    /// The store has encrypted entries, but their encryption key is missing.
    #[error(
        "the store has entries, but its encryption key is missing\n\
         help: restore it from a backup, or store the tokens again; \
         on Redis, set maxmemory-policy to noeviction"
    )]
    MissingKey,
}

/// Rejects a value longer than [`MAXIMUM_VALUE_LENGTH`].
pub(crate) fn check_length(location: &str, value: &[u8]) -> Result<(), StorageError> {
    match value.len() {
        ..=MAXIMUM_VALUE_LENGTH => Ok(()),
        _ => Err(StorageError::TooLong(location.to_owned())),
    }
}
