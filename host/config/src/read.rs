//! Reads configuration files.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use keyhost_secrets::{file, shown_text};
use rustix::fs::{OFlags, fcntl_setfl};

use super::source::{ConfigError, Source};

/// The largest configuration file, in bytes.
const MAXIMUM_FILE_SIZE: usize = 16 << 20;

fn open(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    // A repository can contain a symbolic link to a terminal device. Use non-blocking mode, so that
    // reading it fails instead of waiting for input.
    if file.metadata()?.file_type().is_char_device() {
        fcntl_setfl(&file, OFlags::NONBLOCK)?;
    }
    Ok(file)
}

/// Reads a UTF-8 file of limited size.
pub(super) fn read(path: &Path) -> Result<Source, ConfigError> {
    let name = shown_text::path(path);
    let bytes = open(path).and_then(|opened| file::read_open(&opened, MAXIMUM_FILE_SIZE));
    let mut bytes = bytes.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => {
            ConfigError::new(format!("{name} is larger than {MAXIMUM_FILE_SIZE} bytes"))
        }
        _ => ConfigError::unreadable(&name, &error),
    })?;
    match String::from_utf8(std::mem::take(&mut *bytes)) {
        Ok(text) => Ok(Source::new(name, text)),
        Err(_) => Err(ConfigError::new(format!("{name} is not UTF-8"))),
    }
}
