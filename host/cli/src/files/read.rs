//! Reading input files and standard input.

use std::io::{self, StdinLock};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context;
use keyhost_secrets::file;
use zeroize::Zeroizing;

use super::names::{is_standard_stream, name};
use crate::error::UsageError;

/// The maximum size of an input, in bytes.
pub(crate) const MAXIMUM_SIZE: usize = 1 << 30;

/// Locks standard input for its first reader. A second reader gets an error, because it would
/// otherwise find the input empty and report that instead.
pub(crate) fn standard_input() -> Result<StdinLock<'static>, UsageError> {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);
    match IS_TAKEN.swap(true, Ordering::Relaxed) {
        false => Ok(io::stdin().lock()),
        true => Err(UsageError::new("standard input (-) can be used only once")),
    }
}

/// Reads a file, or standard input for `-`.
pub(crate) fn read(path: &Path) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    read_up_to(path, MAXIMUM_SIZE)
}

/// Like [`read`], with a lower limit in bytes.
pub(crate) fn read_up_to(path: &Path, maximum: usize) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let read = match is_standard_stream(path) {
        true => file::read_from(standard_input()?, maximum),
        false => file::read_stream(path, maximum),
    };
    read.with_context(|| format!("{} cannot be read", name(path)))
}
