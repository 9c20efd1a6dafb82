//! Makes Git's index look like a working directory, so that the same searches can judge a commit.
//!
//! The copy is a temporary directory, which is the working directory while it exists. It repeats
//! the repository's absolute path, so each relative path in a file or a message stays the same.
//! Only the directories that lead to a module, a configuration or a key file are created. They have:
//!
//! | For | The copy has |
//! |---|---|
//! | A staged file that [keyhost may parse](is_parsed), or a staged link | The staged version |
//! | The same with a filter, such as git-crypt, or with a conflict | The version on disk |
//! | An untracked file that [defines](is_defining) a module or a key | Nothing |
//! | Anything else, such as a component, a submodule or `.terraform` | A link to the original |
//!
//! No search follows a link out of its directory. So the searches see only the modules of the
//! commit, and take no longer beside many other files.

use std::collections::{BTreeSet, HashSet};
use std::env;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::FILE_NAME;
use keyhost_config::module::is_module_file;
use keyhost_config::paths::{canonical, identity};
use keyhost_git::index::{self, Entry, Index, Kind};
use keyhost_git::ownership::trust_owner_of;
use keyhost_secrets::file;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::threads::side_by_side;
use keyhost_team::STATES_EXTENSION;
use memchr::memmem;
use tempfile::TempDir;

use crate::runner::scratch::disposable_directory;
use crate::state_resolution::tree::{STACK_FILE, Tree, UNIT_FILES, is_team_file};

/// In bytes. keyhost parses no larger file.
const MAXIMUM_SIZE: usize = 16 << 20;

/// The endings of the files that configurations, backends and Terragrunt units read.
const SETTINGS: [&str; 5] = [".hcl", ".hcl.json", ".tfbackend", ".tfvars", ".tfvars.json"];

/// Marks the top of the copy, and keeps Git from taking a repository above it for the copy's.
const GIT_MARKER: &str = "gitdir: .git/none\n";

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

    /// Writes the copy. Returns its configurations, and the files that differ on disk.
    fn fill(&self, named: Option<&Path>) -> Result<(Vec<PathBuf>, Vec<PathBuf>), Message> {
        let original = self.index.top();
        let mut entries = self.parsed_entries(named);
        let mut configs = Vec::from_iter(self.staged_configs(&entries, named));

        // Before the commit that adopts keyhost, the key is the one on disk.
        let mut from_disk = Vec::new();
        if configs.is_empty() {
            let tree = Tree::read(original);
            let relative = |path: &PathBuf| path.trim_prefix(original).to_owned();
            configs.extend(tree.configs.iter().map(relative));
            from_disk.extend(tree.configs.iter().chain(tree.team_files()).map(relative));
        }

        let paths = entries.iter().map(|entry| entry.path);
        let directories = self.directories_of(paths.chain(from_disk.iter().map(PathBuf::as_path)));
        for directory in &directories {
            fs::create_dir_all(self.below_root(directory)).map_err(copy_failure)?;
        }
        write_new(&self.top.join(".git"), GIT_MARKER.as_bytes()).map_err(copy_failure)?;

        // Creating the directories first ensures that nothing is written through a link.
        entries.extend(self.links_in(&directories));
        let mut unstaged = self.write_entries(&entries, &mut from_disk)?;
        for path in from_disk {
            if let Ok(bytes) = file::read(&original.join(&path), MAXIMUM_SIZE) {
                write_new(&self.top.join(path), &bytes).map_err(copy_failure)?;
            }
        }
        for directory in &directories {
            self.link_others(directory, named, &mut unstaged)
                .map_err(copy_failure)?;
        }

        unstaged.sort();
        unstaged.dedup();
        Ok((configs, unstaged))
    }

    /// The staged files that a search may parse.
    fn parsed_entries(&self, named: Option<&Path>) -> Vec<Entry<'_>> {
        let mut entries = Vec::new();
        for entry in self.index.entries() {
            // This runs for every tracked file, and `Path::file_name` is slower.
            let path = entry.path.as_os_str().as_bytes();
            let name = &path[memchr::memrchr(b'/', path).map_or(0, |slash| slash + 1)..];
            if !str::from_utf8(name).is_ok_and(is_parsed) {
                continue;
            }

            entries.push(entry);
            // A key file that has a list can have any name.
            if entry.path.extension() == Some(STATES_EXTENSION.as_ref()) {
                entries.extend(self.index.get(&entry.path.with_extension("")));
            }
        }
        entries.extend(named.and_then(|path| self.entry_at(path)));

        entries.retain(|entry| entry.kind != Kind::Submodule);
        entries.sort_by_key(|entry| entry.path);
        entries.dedup_by_key(|entry| entry.path);
        entries
    }

    fn staged_configs(&self, entries: &[Entry<'_>], named: Option<&Path>) -> Vec<PathBuf> {
        let is_config = |path: &&Path| match named {
            Some(named) if !named.is_dir() => self.index.top().join(path) == named,
            _ => path.ends_with(FILE_NAME),
        };
        let paths = entries.iter().map(|entry| entry.path);
        paths.filter(is_config).map(Path::to_owned).collect()
    }

    fn entry_at(&self, original: &Path) -> Option<Entry<'_>> {
        self.index
            .get(original.strip_prefix(self.index.top()).ok()?)
    }

    /// The absolute directories on disk that lead to these files, or to the working directory.
    fn directories_of<'a>(&self, files: impl Iterator<Item = &'a Path>) -> BTreeSet<PathBuf> {
        let original = self.index.top();
        let parents = BTreeSet::from_iter(files.filter_map(Path::parent));
        let parents = parents.into_iter().map(|parent| original.join(parent));

        let mut directories = BTreeSet::new();
        for directory in parents.chain([original.to_owned(), self.previous_directory.clone()]) {
            directories.extend(directory.ancestors().map(Path::to_owned));
        }
        directories
    }

    /// The staged links in the absolute `directories`. One may give a Terragrunt unit another path.
    fn links_in(&self, directories: &BTreeSet<PathBuf>) -> impl Iterator<Item = Entry<'_>> {
        let is_copied = |link: &Entry<'_>| {
            let path = self.index.top().join(link.path);
            path.parent()
                .is_some_and(|parent| directories.contains(parent))
        };
        let links = self
            .index
            .entries()
            .filter(|entry| entry.kind == Kind::Link);
        links.filter(is_copied)
    }

    /// Writes the staged files and links, apart from those that it adds to `from_disk`. Returns the
    /// ones that differ on disk.
    fn write_entries(
        &self,
        entries: &[Entry<'_>],
        from_disk: &mut Vec<PathBuf>,
    ) -> Result<Vec<PathBuf>, Message> {
        let mut differing = Vec::new();
        self.index.read_each(entries, |entry, content| {
            let copy = self.top.join(entry.path);
            if entry.has_conflict {
                from_disk.push(entry.path.to_owned());
                return Ok(());
            }

            let bytes = file::read_from(content.take(MAXIMUM_SIZE as u64), MAXIMUM_SIZE)?;
            if entry.kind == Kind::Link {
                return link_new(OsStr::from_bytes(&bytes).as_ref(), &copy);
            }

            let on_disk = file::read(&self.index.top().join(entry.path), MAXIMUM_SIZE);
            if !on_disk.is_ok_and(|on_disk| is_same_text(&on_disk, &bytes)) {
                // `git add --intent-to-add` stages an empty file, which no commit gets.
                if bytes.is_empty() {
                    return Ok(());
                }
                differing.push(entry.path);
            }
            write_new(&copy, &bytes)
        })?;

        let filtered: HashSet<_> = self.index.filtered_among(&differing)?;
        for path in &filtered {
            fs::remove_file(self.top.join(path)).map_err(copy_failure)?;
        }
        differing.retain(|path| !filtered.contains(*path));
        from_disk.extend(filtered);

        differing.retain(|path| self.index.top().join(path).exists());
        Ok(differing.iter().map(|path| self.top.join(path)).collect())
    }

    /// Links to the entries of a directory on disk that the copy does not have yet, or adds them to
    /// `unstaged`. Above the repository, that lets a path such as `../keys` work.
    fn link_others(
        &self,
        directory: &Path,
        named: Option<&Path>,
        unstaged: &mut Vec<PathBuf>,
    ) -> io::Result<()> {
        let is_in_repository = directory.starts_with(self.index.top());

        // The directory may be only in the index, or be another user's parent of the repository.
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let original = entry.path();
            let copy = self.below_root(&original);
            let is_left_out = is_in_repository
                && entry.file_name().to_str().is_some_and(is_defining)
                && Some(original.as_path()) != named;

            if !is_left_out {
                link_new(&original, &copy)?;
            } else if copy.symlink_metadata().is_err() {
                unstaged.push(copy);
            }
        }
        Ok(())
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

/// Whether a file makes its directory a module or a unit, guards it, or selects its key.
fn is_defining(name: &str) -> bool {
    is_module_file(name)
        || is_team_file(name)
        || name == FILE_NAME
        || name == STACK_FILE
        || UNIT_FILES.contains(&name)
}

fn is_parsed(name: &str) -> bool {
    is_defining(name) || SETTINGS.iter().any(|ending| name.ends_with(ending))
}

/// Git may convert the line endings.
fn is_same_text(one: &[u8], other: &[u8]) -> bool {
    let is_kept = |byte: &&u8| **byte != b'\r';
    one == other || one.iter().filter(is_kept).eq(other.iter().filter(is_kept))
}

fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    unless_present(File::create_new(path).and_then(|mut file| file.write_all(bytes)))
}

fn link_new(target: &Path, link: &Path) -> io::Result<()> {
    unless_present(symlink(target, link))
}

fn unless_present(created: io::Result<()>) -> io::Result<()> {
    match created {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        other => other,
    }
}

fn copy_failure(error: io::Error) -> Message {
    message!("cannot copy them to a temporary directory: {error}")
}
