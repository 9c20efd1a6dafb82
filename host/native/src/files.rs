//! Files of credentials and keys.

use std::mem;
use std::path::Path;

use keyhost_secrets::file;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;

use crate::provider::{Error, Result};

/// The most that is read of one file, in bytes.
const MAXIMUM_SIZE: usize = 1 << 20;

/// Reads a whole file.
///
/// # Errors
/// [`Error::Failed`] with its path.
pub(crate) fn read(path: &Path) -> Result<Secret> {
    let mut bytes = file::read(path, MAXIMUM_SIZE).map_err(|error| {
        Error::Failed(format!(
            "{} cannot be read: {error}",
            shown_text::path(path)
        ))
    })?;
    Ok(Secret::new(mem::take(&mut *bytes)))
}
