//! Stops a `tofu` that opened a state before it was replaced.
//!
//! OpenTofu opens a local state once and then retries the lock on that descriptor. After a rename
//! it would lock the unlinked file, change infrastructure, and record the result where nobody can
//! read it. It reads the state after locking, so invalid content makes it fail first.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use super::warning::Warning;

/// OpenTofu quotes an unknown version in its error.
const TOMBSTONE: &[u8] =
    br#"{"encryption_version":"(keyhost replaced the state while tofu was waiting; run tofu again)"}"#;

/// Invalidates a replaced file, which must still be locked.
pub(super) fn invalidate(old: &File, is_durable: bool) -> Option<Warning> {
    let has_writers = has_writers(old);
    // A plain reader, such as a backup, should still see the complete old file.
    if has_writers == Some(false) {
        return None;
    }
    // A hard link or a power failure would expose the tombstone in place of a state.
    let is_gone = is_durable && old.metadata().is_ok_and(|metadata| metadata.nlink() == 0);
    let warning = if is_gone && write_tombstone(old).is_ok() {
        Warning::WriterStopped
    } else {
        Warning::WritesLost
    };
    has_writers.map(|_| warning)
}

fn write_tombstone(old: &File) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    let old = File::options()
        .write(true)
        .open(super::atomic::descriptor_path(old))?;
    // Truncate last: OpenTofu takes an empty file for a new state.
    old.write_all_at(TOMBSTONE, 0)?;
    old.set_len(TOMBSTONE.len() as u64)
}

/// Opens a file so that it can be invalidated later. Only Linux can reopen an unlinked file.
pub(super) fn open(path: &Path) -> io::Result<File> {
    if cfg!(not(target_os = "linux"))
        && let Ok(file) = File::options().read(true).write(true).open(path)
    {
        return Ok(file);
    }
    File::open(path)
}

/// Whether any process has the file open for writing, in which case Linux refuses a read lease.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "rustix has no API for leases")]
fn has_writers(file: &File) -> Option<bool> {
    use std::os::fd::AsRawFd;

    /// From `asm-generic/fcntl.h`; the `libc` crate omits it.
    const F_SETSIG: libc::c_int = 10;

    let fcntl = |command, argument: libc::c_int| {
        // SAFETY: the descriptor is open, and these commands take an integer, not a pointer.
        match unsafe { libc::fcntl(file.as_raw_fd(), command, argument) } {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        }
    };
    // A broken lease raises SIGIO, which is fatal by default. SIGURG is not.
    fcntl(F_SETSIG, libc::SIGURG).ok()?;
    match fcntl(libc::F_SETLEASE, libc::F_RDLCK) {
        Ok(()) => {
            // Closing the file also ends the lease.
            let _ = fcntl(libc::F_SETLEASE, libc::F_UNLCK);
            Some(false)
        }
        Err(error) => (error.kind() == io::ErrorKind::WouldBlock).then_some(true),
    }
}

#[cfg(not(target_os = "linux"))]
fn has_writers(_: &File) -> Option<bool> {
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::fs::{self, File};
    use std::io;

    use super::{Warning, invalidate};

    #[test]
    fn only_an_unreachable_file_with_a_writer_is_overwritten() {
        for (is_unlinked, is_durable) in [(true, true), (true, false), (false, true)] {
            let directory = tempfile::tempdir().expect("directory");
            let path = directory.path().join("state");
            fs::write(&path, "old").expect("write");
            let old = File::open(&path).expect("open");
            let _writer = File::options().write(true).open(&path).expect("open");
            if is_unlinked {
                fs::remove_file(&path).expect("remove");
            }
            let warning = invalidate(&old, is_durable).expect("warning");
            let is_stopped = is_unlinked && is_durable;
            assert_eq!(matches!(warning, Warning::WriterStopped), is_stopped);
            assert_eq!(io::read_to_string(old).expect("read") != "old", is_stopped);
        }
    }
}
