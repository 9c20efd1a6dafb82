//! Reads the text files that users supply: keys, trusted roots and credential files.

use std::io;
use std::path::Path;

use keyhost_secrets::file;
use zeroize::Zeroizing;

const MAX_SIZE: usize = 1 << 20;

/// Reads a UTF-8 file, ignoring a byte order mark.
pub(crate) fn read(path: &Path) -> io::Result<Zeroizing<String>> {
    let bytes = file::read(path, MAX_SIZE)?;
    let text = str::from_utf8(&bytes).map_err(|_| io::Error::other("the file is not UTF-8"))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned().into())
}
