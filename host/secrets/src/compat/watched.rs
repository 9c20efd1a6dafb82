//! A process-wide list of files that were read, for detecting changes to them. keyhost itself does
//! not add to the list.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use parking_lot::Mutex;
use zeroize::Zeroizing;

use crate::file;

/// Each file's modification time and length from before it was first read.
static READ: Mutex<BTreeMap<PathBuf, Option<Version>>> = Mutex::new(BTreeMap::new());

type Version = (Option<SystemTime>, u64);

/// Like [`file::read`], and records the file for [`have_changed`].
///
/// # Errors
/// As for [`file::read`].
#[deprecated(note = "use `Config::watch` and `Config::is_stale`")]
pub fn read(path: &Path, maximum: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    remember(path);
    file::read(path, maximum)
}

/// Records a file's current version before it is read.
#[deprecated(note = "use `Config::watch` and `Config::is_stale`")]
pub fn remember(path: &Path) {
    let version = version(path);
    let mut read = READ.lock();
    read.entry(path.to_owned()).or_insert(version);
}

/// Whether any recorded file has changed since it was first read.
#[deprecated(note = "use `Config::watch` and `Config::is_stale`")]
pub fn have_changed() -> bool {
    let read = READ.lock();
    read.iter().any(|(path, known)| version(path) != *known)
}

fn version(path: &Path) -> Option<Version> {
    // Only regular files have a version, because a pipe changes as it is read.
    let metadata = fs::metadata(path).ok().filter(Metadata::is_file)?;
    Some((metadata.modified().ok(), metadata.len()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    #[test]
    fn a_modified_or_removed_file_is_detected() {
        let path = std::env::temp_dir().join(format!("keyhost-watched-{}", std::process::id()));
        fs::write(&path, "old").expect("write");
        assert_eq!(*super::read(&path, 10).expect("read"), b"old");
        assert!(!super::have_changed());
        fs::write(&path, "newer").expect("write");
        assert!(super::have_changed());
        fs::remove_file(&path).expect("remove");
        assert!(super::have_changed());
    }
}
