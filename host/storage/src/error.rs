//! Why a storage fails.

use std::time::Duration;

/// The longest value, in bytes. What somebody else made longer is not read.
pub(crate) const LONGEST_VALUE: usize = 8 << 20;

/// A storage fails. The messages name the place, a file or `HOST:PORT`, and hold neither
/// values nor passwords.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// What is wrong with the address of a redis server.
    #[error("invalid Redis URL\n  {0}\nhelp: use redis://HOST:PORT, or rediss://HOST:PORT for TLS")]
    Address(String),
    /// The file of the certificate authority, and why it cannot be used.
    #[error(
        "the certificate file {0} cannot be used\n  {1}\n\
         help: use a PEM file with the server's CA certificate"
    )]
    Authority(String, String),
    /// The server cannot be reached, or refuses to serve: why, and what to do.
    #[error("the store at {0} is not available\n  {1}")]
    Unavailable(String, String),
    /// Another process holds the file for longer than the wait.
    #[error(
        "another process has locked the store {0} for more than {seconds} s\n\
         help: stop that process, or try again later",
        seconds = .1.as_secs_f32()
    )]
    Busy(String, Duration),
    /// The file is no storage, and why. Nothing was put in its place.
    #[error("the store {0} is damaged\n  {1}\nhelp: restore it from a backup, or move it away")]
    Damaged(String, String),
    /// Another user could read or change the file or its directory.
    #[error(
        "refusing to use {0} for the store\n  {1}\n\
         help: you must own the file and its directory; set their modes to 600 and 700"
    )]
    Insecure(String, String),
    /// A value is longer than a storage takes.
    #[error(
        "a value for the store at {0} exceeds the limit of {limit} bytes",
        limit = LONGEST_VALUE
    )]
    TooLong(String),
    /// There is no place for it.
    #[error(
        "cannot locate the store\n\
         help: set HOME, or set `path` in the `storage \"file\"` block"
    )]
    Nowhere,
    /// A value, named by key and bucket, is not what was stored there.
    #[error(
        "cannot decrypt the store's entry {0}\n  the entry was modified, or encrypted with another key\n\
         help: delete it, or restore the store from a backup"
    )]
    Changed(String),
    /// Reading or writing failed, and why.
    #[error("the store at {0} failed\n  {1}")]
    Failed(String, String),
    /// There are encrypted entries, but the key for them is gone.
    #[error(
        "the store has entries, but its encryption key is missing\n\
         help: restore it from a backup, or store the tokens again; \
         on Redis, set maxmemory-policy to noeviction"
    )]
    MissingKey,
}

/// Refuses a value that is longer.
pub(crate) fn check_length(place: &str, value: &[u8]) -> Result<(), StorageError> {
    match value.len() {
        ..=LONGEST_VALUE => Ok(()),
        _ => Err(StorageError::TooLong(place.to_owned())),
    }
}
