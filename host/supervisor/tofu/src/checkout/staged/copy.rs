//! Writes the copy of Git's index.
//!
//! Only the directories that lead to a module, a configuration or a key file are created. They have:
//!
//! | For | The copy has |
//! |---|---|
//! | A staged file that [keyhost may parse](is_parsed), or a staged link | The staged version |
//! | The same with a filter, such as git-crypt, or with a conflict | The version on disk |
//! | An untracked file that [defines](is_defining) a module, a location or a key | Nothing |
//! | The same if it is ignored and [can be supplied](can_be_supplied) outside Git | The version on disk |
//! | Anything else, such as a component, a submodule or `.terraform` | A link to the original |
//!
//! No search follows a link out of its directory. So the searches see only the modules of the
//! commit, and take no longer beside many other files.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::FILE_NAME;
use keyhost_config::module::{GUARD_FILES, is_module_file};
use keyhost_git as git;
use keyhost_git::index::{Entry, Kind};
use keyhost_secrets::file;
use keyhost_secrets::message::Message;
use keyhost_team::STATES_EXTENSION;

use super::{MAXIMUM_SIZE, Staged, copy_failure};
use crate::state_resolution::tree::{STACK_FILE, Tree, UNIT_FILES, is_team_file};

/// The endings of the files that configurations, backends and Terragrunt units read.
const SETTINGS: [&str; 4] = [".hcl", ".hcl.json", ".tfvars", ".tfvars.json"];

const BACKEND_ENDING: &str = ".tfbackend";

/// Marks the top of the copy, and keeps Git from taking a repository above it for the copy's.
const GIT_MARKER: &str = "gitdir: .git/none\n";

impl Staged {
    /// Writes the copy. Returns its configurations, and the files that differ on disk.
    pub(super) fn fill(
        &self,
        named: Option<&Path>,
    ) -> Result<(Vec<PathBuf>, Vec<PathBuf>), Message> {
        let original = self.index.top();
        let mut entries = self.parsed_entries(named);
        self.keep_to_sparse_checkout(&mut entries)?;
        let mut configs = self.staged_configs(&entries, named);

        // Before the commit that adopts keyhost, the key is the one on disk.
        let mut from_disk = Vec::new();
        if configs.is_empty() {
            let tree = Tree::read(original);
            let relative = |path: &PathBuf| path.trim_prefix(original).to_owned();
            configs.extend(tree.configs.iter().map(relative));
            from_disk.extend(tree.configs.iter().chain(tree.team_files()).map(relative));
        }

        // A tool may generate the module beside a committed guard, in a directory that Git ignores.
        let is_guard = |path: &Path| GUARD_FILES.iter().any(|name| path.ends_with(name));
        let paths = entries
            .iter()
            .map(|entry| entry.path)
            .filter(|path| !is_guard(path));
        let directories = self.directories_of(paths.chain(from_disk.iter().map(PathBuf::as_path)));
        // Creating the directories first ensures that nothing is written through a link.
        for directory in &directories {
            fs::create_dir_all(self.below_root(directory)).map_err(copy_failure)?;
        }
        write_new(&self.top.join(".git"), GIT_MARKER.as_bytes()).map_err(copy_failure)?;

        // A link may give a Terragrunt unit another path.
        entries.extend(
            self.index
                .entries()
                .filter(|entry| entry.kind == Kind::Link),
        );
        entries.retain(|entry| {
            let path = original.join(entry.path);
            path.parent()
                .is_some_and(|parent| directories.contains(parent))
        });

        let mut unstaged = self.write_entries(&entries, &mut from_disk)?;
        for path in from_disk {
            self.copy_from_disk(&original.join(path))?;
        }

        let mut untracked = Vec::new();
        for directory in &directories {
            self.link_others(directory, named, &mut untracked)
                .map_err(copy_failure)?;
        }
        let supplied = self.supplied_among(&untracked);
        for path in untracked {
            if supplied.contains(&path) {
                self.copy_from_disk(&path)?;
            } else {
                unstaged.push(self.below_root(&path));
            }
        }

        unstaged.sort();
        unstaged.dedup();
        Ok((configs, unstaged))
    }

    /// A sparse, partial clone has an omitted file's content only by chance, such as if another file
    /// is identical. Fragments of the other modules would mislead the searches.
    fn keep_to_sparse_checkout(&self, entries: &mut Vec<Entry<'_>>) -> Result<(), Message> {
        let is_omitted =
            |entry: &Entry<'_>| !entry.is_watched && !self.index.top().join(entry.path).exists();

        let omitted = Vec::from_iter(entries.iter().copied().filter(is_omitted));
        if !omitted.is_empty() && self.index.fetched_among(&omitted)?.len() < omitted.len() {
            entries.retain(|entry| !is_omitted(entry));
        }
        Ok(())
    }

    /// Those of the absolute, `untracked` files that the team keeps out of Git on purpose.
    fn supplied_among(&self, untracked: &[PathBuf]) -> Vec<PathBuf> {
        let mut paths = untracked.to_vec();
        paths.retain(|path| can_be_supplied(path));
        if paths.is_empty() {
            return paths;
        }
        git::ignored(self.index.top(), &[], &paths)
    }

    fn copy_from_disk(&self, original: &Path) -> Result<(), Message> {
        match file::read(original, MAXIMUM_SIZE) {
            Ok(bytes) => write_new(&self.below_root(original), &bytes).map_err(copy_failure),
            Err(_) => Ok(()),
        }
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

        let filtered = self.index.filtered_among(&differing)?;
        for path in &filtered {
            fs::remove_file(self.top.join(path)).map_err(copy_failure)?;
        }
        differing.retain(|path| !filtered.contains(*path));
        from_disk.extend(filtered);

        differing.retain(|path| self.index.top().join(path).exists());
        Ok(differing.iter().map(|path| self.top.join(path)).collect())
    }

    /// Links to the entries of a directory on disk that the copy does not have yet, or adds them to
    /// `untracked`. Above the repository, that lets a path such as `../keys` work.
    fn link_others(
        &self,
        directory: &Path,
        named: Option<&Path>,
        untracked: &mut Vec<PathBuf>,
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
                untracked.push(original);
            }
        }
        Ok(())
    }
}

/// Whether a file makes its directory a module or a unit, guards it, or selects its location or key.
fn is_defining(name: &str) -> bool {
    is_module_file(name)
        || name.ends_with(BACKEND_ENDING)
        || is_team_file(name)
        || name == FILE_NAME
        || name == STACK_FILE
        || UNIT_FILES.contains(&name)
}

/// Whether a file has backend settings, or is a key file that is in use, or is its list.
fn can_be_supplied(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.ends_with(BACKEND_ENDING)
        || path.extension() == Some(STATES_EXTENSION.as_ref())
        || path.with_added_extension(STATES_EXTENSION).exists()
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
