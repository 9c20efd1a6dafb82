//! Bounded reading of a component's file.

use std::mem;
use std::path::Path;

use keyhost_policy::limits::{Limit, Limits};
use keyhost_secrets::file;
use keyhost_secrets::message::message;

/// The start of the text that Git checks out in place of a file that Git LFS has not fetched.
const LFS_POINTER: &[u8] = b"version https://git-lfs.github.com/spec/";

/// Reads a component's file, up to the limit `component_size`. The error is worded to follow
/// the file's name.
pub(super) fn read(path: &Path, limits: &Limits) -> Result<Vec<u8>, String> {
    let maximum = usize::try_from(limits.get(Limit::ComponentSize)).unwrap_or(usize::MAX);
    let mut bytes = file::read(path, maximum).map_err(|error| {
        let length = path.metadata().map_or(0, |metadata| metadata.len());
        match limits.check(Limit::ComponentSize, length) {
            Err(exceeded) => format!("is too large: {exceeded}"),
            Ok(()) => format!("cannot be read: {error}"),
        }
    })?;
    if bytes.starts_with(LFS_POINTER) {
        let message = message!(
            "is a Git LFS pointer",
            help = "run `git lfs install` and `git lfs pull`"
        );
        return Err(message.to_string());
    }
    Ok(mem::take(&mut *bytes))
}
