//! Copies messages to a log file, for callers that hide a program's standard error.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::process;
use std::sync::Once;
use std::time::{SystemTime, UNIX_EPOCH};

use chrono::DateTime;
use keyhost_secrets::message::Message;
use keyhost_secrets::{env_path, shown_text};
use rustix::fs::OFlags;

/// The environment variable that names the file.
const VARIABLE: &str = "KEYHOST_LOG_FILE";

/// The maximum file size, in bytes. A full log is renamed to `FILE.old`, replacing the previous
/// one.
const MAXIMUM_SIZE: u64 = 1 << 20;

/// Appends a message to the file that `KEYHOST_LOG_FILE` names. Only the first failure in this
/// process is passed to `warn`.
pub fn append(text: &str, warn: impl FnOnce(&str)) {
    static WARNED: Once = Once::new();

    let Some(path) = env_path::get(VARIABLE) else {
        return;
    };
    if let Err(reason) = write(&path, text) {
        let path = shown_text::path(&path);
        WARNED.call_once(|| warn(&format!("{VARIABLE}={path} cannot be written: {reason}")));
    }
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    let text = Message::parse(text).one_line();
    let line = format!("{} {} {text}\n", time(), process::id());

    let mut file = open(path)?;
    if file.metadata()?.len() + line.len() as u64 > MAXIMUM_SIZE {
        // Rename the log only if it is still the file that was opened, because another process may
        // have rotated it in the meantime.
        let full = file.metadata()?;
        let current = fs::symlink_metadata(path)?;
        if full.dev() == current.dev() && full.ino() == current.ino() {
            let mut old = path.as_os_str().to_owned();
            old.push(".old");
            fs::rename(path, old)?;
        }
        file = open(path)?;
    }

    file.write_all(line.as_bytes())
}

fn open(path: &Path) -> io::Result<fs::File> {
    let file = OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o600)
        .custom_flags((OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed())
        .open(path)?;

    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::Error::other("not a regular file that you own"));
    }
    if metadata.mode() & 0o077 != 0 {
        file.set_permissions(fs::Permissions::from_mode(0o600))?;
    }
    Ok(file)
}

/// The current time in RFC 3339 format, in UTC.
fn time() -> String {
    let seconds = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs());
    i64::try_from(seconds)
        .ok()
        .and_then(|seconds| DateTime::from_timestamp(seconds, 0))
        .map_or_else(String::new, |time| format!("{time:?}"))
}
