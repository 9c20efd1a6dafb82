//! Remembers which of a large repository's objects are ordinary, so that a check reads each once.
//!
//! An object's ID stands for its content, so an answer never becomes outdated, except with another
//! release of keyhost. The IDs are in the user's cache directory, in one file for each worktree and
//! [`Version`]. Without that file, a check is only slower.

use std::collections::HashSet;
use std::fs::DirBuilder;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use keyhost_git::index::{Entry, Index};
use keyhost_secrets::file;
use keyhost_secrets::sha256::Digest;
use tempfile::NamedTempFile;

const DIRECTORY: &str = "ordinary-files";

/// Fewer files are examined too quickly to be worth a file in the cache.
const MINIMUM_FILES: usize = 1_000;

/// In bytes, which is room for two million objects.
const MAXIMUM_SIZE: usize = 64 << 20;

/// The first digits of an object's ID.
type Id = [u8; 32];

/// Which version of a file a search judges. A filter or an encoding makes the two differ, so an
/// answer about one does not hold for the other.
#[derive(Clone, Copy)]
pub(super) enum Version {
    Staged,
    OnDisk,
}

#[derive(Default)]
pub(super) struct Ordinary {
    /// `None` if nothing is stored.
    path: Option<PathBuf>,
    ids: HashSet<Id>,
    has_changed: bool,
}

impl Ordinary {
    /// `files` is how many the caller would have to examine.
    pub(super) fn load(
        cache: Option<&Path>,
        index: &Index,
        version: Version,
        files: usize,
    ) -> Self {
        let Some(cache) = cache.filter(|_| files >= MINIMUM_FILES) else {
            return Self::default();
        };

        let worktree = index.top().as_os_str().as_encoded_bytes();
        let release = env!("CARGO_PKG_VERSION").as_bytes();
        let name = Digest::of(&[release, &[version as u8], worktree].concat());
        let path = cache.join(DIRECTORY).join(hex::encode(name.as_bytes()));

        let bytes = file::read(&path, MAXIMUM_SIZE).unwrap_or_default();
        let (ids, _) = bytes.as_chunks();
        Self {
            path: Some(path),
            ids: ids.iter().copied().collect(),
            has_changed: false,
        }
    }

    pub(super) fn has(&self, entry: &Entry<'_>) -> bool {
        id(entry).is_some_and(|id| self.ids.contains(id))
    }

    pub(super) fn add(&mut self, entry: &Entry<'_>) {
        self.has_changed |= id(entry).is_some_and(|id| self.ids.insert(*id));
    }

    pub(super) fn remove(&mut self, entry: &Entry<'_>) {
        self.has_changed |= id(entry).is_some_and(|id| self.ids.remove(id));
    }

    /// Stores the IDs that the index still has.
    pub(super) fn save(&self, index: &Index) {
        if let Some(path) = self.path.as_ref().filter(|_| self.has_changed) {
            let current = index.entries().filter(|entry| self.has(entry));
            let ids = Vec::from_iter(current.filter_map(|entry| id(&entry).copied()));
            // A job's home directory may be read-only.
            let _ = replace(path, ids.as_flattened());
        }
    }
}

fn id<'a>(entry: &Entry<'a>) -> Option<&'a Id> {
    entry.object.first_chunk()
}

fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;

    let mut new = NamedTempFile::new_in(directory)?;
    new.write_all(bytes)?;
    new.persist(path)?;
    Ok(())
}
