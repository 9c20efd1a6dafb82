//! Reads credential and key files.

use std::mem;
use std::path::Path;

use keyhost_secrets::file;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;

use crate::provider::{Error, Result};

/// The maximum size of a file, in bytes.
const MAXIMUM_SIZE: usize = 1 << 20;

/// Reads a whole file.
///
/// # Errors
/// [`Error::Failed`] that names the path.
pub(crate) fn read(path: &Path) -> Result<Secret> {
    let mut bytes = file::read(path, MAXIMUM_SIZE).map_err(|error| {
        Error::Failed(format!(
            "{} cannot be read: {error}",
            shown_text::path(path)
        ))
    })?;
    Ok(Secret::new(mem::take(&mut *bytes)))
}

/// Reads a credential file, without a byte order mark or surrounding whitespace.
pub(crate) fn read_credential(path: &Path) -> Result<Secret> {
    let file = read(path)?;
    match file.expose() {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Err(Error::Failed(
            message!(
                "{} is encoded as UTF-16",
                shown_text::path(path),
                help = "save it as UTF-8"
            )
            .to_string(),
        )),
        [0xef, 0xbb, 0xbf, text @ ..] | text => Ok(text.trim_ascii().into()),
    }
}
