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
    #[error(
        "the address of the redis storage is wrong: {0}; \
         write redis://HOST:PORT, or rediss://HOST:PORT for TLS"
    )]
    Address(String),
    /// The file of the certificate authority, and why it cannot be used.
    #[error(
        "the certificate file {0} cannot be used: {1}; \
         give a PEM file with the certificate of the server's authority"
    )]
    Authority(String, String),
    /// The server cannot be reached, or refuses to serve: why, and what to do.
    #[error("the storage at {0} is not available: {1}")]
    Unavailable(String, String),
    /// Another process holds the file for longer than the wait.
    #[error(
        "another process has held the storage {0} for more than {seconds} s; \
         end that process, or try again later",
        seconds = .1.as_secs_f32()
    )]
    Busy(String, Duration),
    /// The file is no storage, and why. Nothing was put in its place.
    #[error(
        "the storage {0} is damaged: {1}; \
         restore it from a backup, or move it away"
    )]
    Damaged(String, String),
    /// Another user could read or change the file or its directory.
    #[error(
        "the storage does not use {0}: {1}; \
         directory and file must be yours, and closed to other users"
    )]
    Insecure(String, String),
    /// A value is longer than a storage takes.
    #[error(
        "the storage at {0} has a value of more than {limit} bytes, which is not read or kept",
        limit = LONGEST_VALUE
    )]
    TooLong(String),
    /// There is no place for it.
    #[error(
        "no directory for the storage: set HOME, or write `path` into the `storage \"file\"` block"
    )]
    Nowhere,
    /// A value, named by key and bucket, is not what was stored there.
    #[error(
        "the storage's entry {0} does not decrypt: it was changed, or its key is another one; delete it, or restore the storage from a backup"
    )]
    Changed(String),
    /// Reading or writing failed, and why.
    #[error("the storage at {0} failed: {1}")]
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
