//! Makes Git's index look like a working directory, so that the same searches can judge a commit.
//!
//! The copy is a temporary directory, which is the working directory while it exists. It repeats
//! the repository's absolute path, so each relative path in a file or a message stays the same.
//! [`copy`] says what is in it.

mod copy;

use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{env, io};

use keyhost_config::lookup::FILE_NAME;
use keyhost_config::paths::{canonical, identity};
use keyhost_git::index::{self, Entry, Index};
use keyhost_git::ownership::trust_owner_of;
use keyhost_secrets::file;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::threads::side_by_side;
use keyhost_team::STATES_EXTENSION;
use memchr::memmem;
use tempfile::TempDir;

use crate::runner::scratch::disposable_directory;
use crate::state_resolution::tree::Tree;

/// In bytes. keyhost parses no larger file.
const MAXIMUM_SIZE: usize = 16 << 20;

pub(super) struct Staged {
    pub(super) index: Index,
    /// The result of [`index::changed`].
    changed: Option<Vec<PathBuf>>,
    /// The files that the copy lacks, or has in another version than the disk.
    pub(super) unstaged: Vec<PathBuf>,
    /// The configurations in the copy, relative to its top.
    configs: Vec<PathBuf>,
    /// What stands for `/`.
    root: PathBuf,
    /// What stands for the top of the repository.
    top: PathBuf,
    previous_directory: PathBuf,
    _temporary: TempDir,
}

impl Staged {
    /// Copies the index of the worktree `original`, and changes the working directory. `named` is
    /// the configuration that applies to every module, if the user has named one.
    pub(super) fn enter(original: &Path, named: Option<&Path>) -> Result<Self, Message> {
        let (changed, index) = side_by_side(|| index::changed(original), || read_index(original));
        let temporary = disposable_directory().map_err(copy_failure)?;
        let root = canonical(temporary.path());

        let mut staged = Self {
            index: index?,
            changed,
            unstaged: Vec::new(),
            configs: Vec::new(),
            top: root.join(original.trim_prefix("/")),
            root,
            previous_directory: env::current_dir().map_err(copy_failure)?,
            _temporary: temporary,
        };
        (staged.configs, staged.unstaged) = staged.fill(named.map(identity).as_deref())?;

        env::set_current_dir(staged.below_root(&staged.previous_directory))
            .map_err(copy_failure)?;
        Ok(staged)
    }

    pub(super) fn top(&self) -> &Path {
        &self.top
    }

    /// The path on disk for an absolute path that may be in the copy.
    pub(super) fn original(&self, path: &Path) -> PathBuf {
        Path::new("/").join(path.trim_prefix(&self.root))
    }

    /// The path in the copy for an absolute one, which may have been resolved through a link. A path
    /// outside the repository stays the one on disk.
    pub(super) fn in_copy(&self, path: &Path) -> PathBuf {
        let original = self.original(path);
        if original.starts_with(self.index.top()) {
            self.below_root(&original)
        } else {
            original
        }
    }

    /// The absolute paths that the configurations of `HEAD` would have, if the copy lacks them.
    pub(super) fn deleted_configs(&self) -> Vec<PathBuf> {
        let changed = self.changed.iter().flatten();
        changed
            .filter(|path| path.ends_with(FILE_NAME) && self.index.get(path).is_none())
            .map(|path| self.top.join(path))
            .filter(|path| !path.exists())
            .collect()
    }

    /// The files whose content may be a new finding. Those are the changed ones, unless a change
    /// can make an old file count, as a new member's key does. Without any change, as in CI, the
    /// user asks about the last commit.
    pub(super) fn entries_to_examine(&self) -> Vec<Entry<'_>> {
        match self.changed.as_deref() {
            Some(changed) if !changed.is_empty() && !self.affects_keys(changed) => changed
                .iter()
                .flat_map(|path| self.index.get(path))
                .collect(),
            _ => self.index.entries().collect(),
        }
    }

    /// Whether one of the files is a configuration or a key file, or is named in a configuration,
    /// as a list of recipients is.
    fn affects_keys(&self, changed: &[PathBuf]) -> bool {
        let read = |config: &PathBuf| file::read(&self.top.join(config), MAXIMUM_SIZE);
        let texts = Vec::from_iter(self.configs.iter().flat_map(read));

        changed.iter().any(|path| {
            let name = path.file_name().unwrap_or_default();
            let quoted = [name.as_bytes(), b"\""].concat();
            name == FILE_NAME
                || self.configs.contains(path)
                || path.extension() == Some("team".as_ref())
                || self.has_list(path)
                || texts
                    .iter()
                    .any(|text| memmem::find(text, &quoted).is_some())
        })
    }

    fn has_list(&self, key_file: &Path) -> bool {
        let list = key_file.with_added_extension(STATES_EXTENSION);
        self.index.get(&list).is_some()
    }

    fn below_root(&self, original: &Path) -> PathBuf {
        self.root.join(original.trim_prefix("/"))
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        // If that directory is gone, nothing can use it anyway.
        let _ = env::set_current_dir(&self.previous_directory);
    }
}

/// Git accepts another user's repository only once that user is trusted, as the owner of a
/// configuration. A repository may have those only in its subdirectories.
fn read_index(top: &Path) -> Result<Index, Message> {
    Index::read(top).or_else(|_| {
        for config in &Tree::read(top).configs {
            trust_owner_of(config);
        }
        Index::read(top)
    })
}

fn copy_failure(error: io::Error) -> Message {
    message!("cannot copy them to a temporary directory: {error}")
}
