//! Detects changes to files that were read earlier.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use keyhost_secrets::file;
use keyhost_secrets::sha256::Digest;
use parking_lot::Mutex;

/// The largest file that is hashed, in bytes. It exceeds the size limit of any file of secrets or
/// recipients.
const MAXIMUM_SIZE: usize = 16 << 20;

/// The digest of a file's contents, or `None` if it is unreadable or not a regular file.
type Version = Option<Digest>;

#[derive(Default)]
pub(crate) struct WatchList(Mutex<BTreeMap<PathBuf, Version>>);

impl WatchList {
    /// Records the file's current digest, unless it is already watched. Call this before reading
    /// the file, so that no change is missed.
    pub(crate) fn add(&self, path: &Path) {
        let mut files = self.0.lock();
        files
            .entry(path.to_owned())
            .or_insert_with(|| version(path));
    }

    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        self.0.lock().keys().cloned().collect()
    }

    pub(crate) fn has_changed(&self) -> bool {
        let files = self.0.lock();
        files.iter().any(|(path, known)| version(path) != *known)
    }
}

fn version(path: &Path) -> Version {
    // Hash only regular files, because reading a pipe would consume its contents.
    if !path.is_file() {
        return None;
    }

    let contents = file::read(path, MAXIMUM_SIZE).ok()?;
    Some(Digest::of(&contents))
}
