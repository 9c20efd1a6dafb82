//! Detects changes to files that were read earlier.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

/// A file's modification time and length.
type Version = Option<(Option<SystemTime>, u64)>;

#[derive(Default)]
pub(super) struct WatchList(Mutex<BTreeMap<PathBuf, Version>>);

impl WatchList {
    /// Call this before reading the file, so that no change is missed.
    pub(super) fn add(&self, path: &Path) {
        let mut files = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        files
            .entry(path.to_owned())
            .or_insert_with(|| version(path));
    }

    pub(super) fn has_changed(&self) -> bool {
        let files = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        files.iter().any(|(path, known)| version(path) != *known)
    }
}

fn version(path: &Path) -> Version {
    // A pipe changes as it is read.
    let metadata = fs::metadata(path).ok().filter(Metadata::is_file)?;
    Some((metadata.modified().ok(), metadata.len()))
}
