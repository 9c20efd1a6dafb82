//! Where a checkout's files come from, and what concerns its whole repository.
//!
//! A command may check several directories of one repository. They share one [`Repository`], so Git
//! is asked once, and each file is opened once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use keyhost_config::paths::{canonical, repository};
use keyhost_git::index::{self, Entry, Index};
use keyhost_git::ownership::trust_owner_of;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::threads::side_by_side;
use parking_lot::Mutex;

use super::content::Content;
use super::key_files::{self, KeyFiles, Opens, top_of};
use super::staged::Staged;
use super::tracked::{self, Notable};

/// The working directory, or Git's index. Clones share what they have read.
#[derive(Clone, Default)]
pub struct Source {
    /// The user's cache directory.
    cache: Option<PathBuf>,
    /// By their absolute directories.
    repositories: Arc<Mutex<BTreeMap<PathBuf, Arc<Repository>>>>,
}

impl Source {
    /// The files on disk. The `cache` directory makes the next search of a large repository faster.
    pub fn working_directory(cache: Option<PathBuf>) -> Self {
        Self {
            cache,
            repositories: Arc::default(),
        }
    }

    /// The files that the next commit would have in the repository around `directory`, or `None` if
    /// there is none. `config` is that directory's configuration on disk, which need not exist.
    ///
    /// **This changes the working directory of the process**, to the same place in a temporary copy,
    /// until the result and its checkouts are dropped. So only relative paths lead to staged files.
    ///
    /// # Errors
    /// If Git fails, or the copy cannot be written.
    pub fn enter_index(
        &self,
        directory: &Path,
        config: &Path,
        is_named: bool,
    ) -> Result<Option<Self>, Message> {
        let directory = canonical(directory);
        let Some(top) = repository(&directory).filter(|top| index::exists(top)) else {
            return Ok(None);
        };

        trust_owner_of(config);
        let staged = Staged::enter(top, is_named.then_some(config)).map_err(|cause| {
            message!(
                "cannot check the staged files",
                cause = cause,
                help = "check that `git ls-files` works here"
            )
        })?;

        let source = Self::working_directory(self.cache.clone());
        let top = staged.top().to_owned();
        let repository = self.new_repository(top.clone(), Some(staged));
        source.repositories.lock().insert(top, Arc::new(repository));
        Ok(Some(source))
    }

    /// The repository around an absolute directory.
    pub(crate) fn repository_of(&self, directory: &Path) -> Arc<Repository> {
        let mut repositories = self.repositories.lock();
        let entry = repositories.entry(top_of(directory));
        Arc::clone(entry.or_insert_with_key(|top| Arc::new(self.new_repository(top.clone(), None))))
    }

    fn new_repository(&self, top: PathBuf, staged: Option<Staged>) -> Repository {
        Repository {
            top,
            staged,
            cache: self.cache.clone(),
            on_disk: OnceLock::new(),
            notable: OnceLock::new(),
            key_files: OnceLock::new(),
        }
    }
}

/// A Git repository, or outside Git the directory that takes its place.
pub(crate) struct Repository {
    /// The absolute directory in which the searches find its files.
    top: PathBuf,
    /// The copy of the index that `top` is, if that is the source.
    staged: Option<Staged>,
    cache: Option<PathBuf>,
    on_disk: OnceLock<Result<Option<OnDisk>, Message>>,
    notable: OnceLock<Result<Vec<Notable>, Message>>,
    key_files: OnceLock<Arc<KeyFiles>>,
}

/// What Git says about the working directory.
struct OnDisk {
    index: Index,
    modified: Vec<PathBuf>,
}

impl Repository {
    pub(crate) fn top(&self) -> &Path {
        &self.top
    }

    /// Git's index, if there is one. [`Repository::notable_files`] reports a failure of Git.
    pub(crate) fn index(&self) -> Option<&Index> {
        match &self.staged {
            Some(staged) => Some(&staged.index),
            None => Some(&self.on_disk().ok()??.index),
        }
    }

    /// Whether the source is Git's index.
    pub(crate) fn is_staged(&self) -> bool {
        self.staged.is_some()
    }

    /// The entry for an absolute path, if Git tracks it.
    pub(crate) fn tracked(&self, path: &Path) -> Option<Entry<'_>> {
        let path = self.own_path(path);
        self.index()?.get(path.strip_prefix(&self.top).ok()?)
    }

    /// Spells an absolute path as this source's listings do.
    pub(crate) fn own_path(&self, path: &Path) -> PathBuf {
        match &self.staged {
            Some(staged) => staged.in_copy(path),
            None => path.to_owned(),
        }
    }

    /// Where the user has the file or directory that has an absolute path in this source.
    pub(crate) fn path_on_disk(&self, path: &Path) -> PathBuf {
        match &self.staged {
            Some(staged) => staged.original(path),
            None => path.to_owned(),
        }
    }

    /// The modules' and keyhost's files that this source lacks, or has in another version than the
    /// disk. The paths are absolute.
    pub(crate) fn unstaged(&self) -> &[PathBuf] {
        self.staged.as_ref().map_or(&[], |staged| &staged.unstaged)
    }

    /// Whether the next commit lacks a file that the user has in this repository, and that Git does
    /// not ignore. The path is absolute.
    pub(crate) fn leaves_out(&self, path: &Path) -> bool {
        let Some(staged) = &self.staged else {
            return false;
        };

        // Git tracks a file after `git add --intent-to-add`, but the copy lacks it.
        let is_staged = self.tracked(path).is_some() && self.own_path(path).exists();
        let on_disk = staged.original(path);
        !is_staged
            && on_disk.exists()
            && repository(&on_disk) == Some(staged.index.top())
            && !keyhost_git::is_ignored(&on_disk)
    }

    /// The absolute paths of the configurations that the next commit deletes.
    pub(crate) fn deleted_configs(&self) -> Vec<PathBuf> {
        self.staged.as_ref().map_or_default(Staged::deleted_configs)
    }

    /// The tracked files that are an unencrypted state or plan, a private key or a key file.
    pub(crate) fn notable_files(&self) -> Result<&[Notable], &Message> {
        let cache = self.cache.as_deref();
        let search = || {
            let mut found = match &self.staged {
                Some(staged) => {
                    tracked::in_index(&staged.index, &staged.entries_to_examine(), cache)?
                }
                None => match self.on_disk()? {
                    Some(on_disk) => tracked::on_disk(&on_disk.index, &on_disk.modified, cache)?,
                    None => Vec::new(),
                },
            };
            for file in &mut found {
                file.path = self.top.join(&file.path);
            }
            Ok(found)
        };
        self.notable.get_or_init(search).as_deref()
    }

    /// The key files, under any name unless Git ignores them.
    pub(crate) fn key_files(&self) -> Arc<KeyFiles> {
        Arc::clone(
            self.key_files
                .get_or_init(|| Arc::new(self.read_key_files())),
        )
    }

    fn read_key_files(&self) -> KeyFiles {
        if self.staged.is_some() {
            let mut files = KeyFiles::read(&self.top, Opens::Named);
            for (path, bytes) in self.tracked_key_files().unwrap_or_default() {
                files.add(path, bytes);
            }
            return files;
        }

        let (untracked, tracked) = side_by_side(
            || index::exists(&self.top).then(|| index::untracked(&self.top)),
            || self.tracked_key_files(),
        );
        let (Some(Ok(untracked)), Some(tracked)) = (untracked, tracked) else {
            return KeyFiles::read(&self.top, Opens::All);
        };

        let untracked = untracked.iter().map(|path| self.top.join(path));
        let tracked = tracked.into_iter().map(|(path, _)| path.to_owned());
        let others = key_files::Paths::from_iter(untracked.chain(tracked));
        KeyFiles::read(&self.top, Opens::NamedAnd(&others))
    }

    /// Their paths and contents, or `None` if Git fails.
    fn tracked_key_files(&self) -> Option<Vec<(&Path, &[u8])>> {
        let mut found = Vec::new();
        for file in self.notable_files().ok()? {
            if let Content::KeyFile(bytes) = &file.content {
                found.push((file.path.as_path(), bytes.as_slice()));
            }
        }
        Some(found)
    }

    fn on_disk(&self) -> Result<Option<&OnDisk>, Message> {
        let read = || {
            if !index::exists(&self.top) {
                return Ok(None);
            }
            let (index, modified) =
                side_by_side(|| Index::read(&self.top), || index::modified(&self.top));
            Ok(Some(OnDisk {
                index: index?,
                modified: modified?,
            }))
        };

        match self.on_disk.get_or_init(read) {
            Ok(on_disk) => Ok(on_disk.as_ref()),
            Err(message) => Err(message.clone()),
        }
    }
}
