//! Finds the key files in a directory tree, and the configurations and state files beside them.
//!
//! Key files are recognized by their contents, because a variable can give one any name, and so can
//! whoever copies it. So a command that promises to find every copy opens every file, with as few
//! system calls as possible, and the others [open fewer](Opens).

use std::collections::{HashMap, HashSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use keyhost_config::lookup::{FILE_NAME, relative};
use keyhost_config::paths::{canonical, is_absent, repository, shown};
use keyhost_keys::error::Error;
use keyhost_keys::error::unit::unreadable_path;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::threads::map_on_cores;
use keyhost_team::contents::Contents;
use keyhost_team::file::{HEADER, KeyFile};
use keyhost_team::{STATES_EXTENSION, copies};
use memchr::memmem;
use rustix::fs::{Mode, OFlags, openat};

use crate::state_resolution::backend::has_state_name;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::tree::{Files, Listing, is_ignored_data};

/// Leaves room for a byte order mark or a conflict marker before the header.
const HEAD_LENGTH: usize = 64;

/// Which files a search opens.
#[derive(Clone, Copy)]
pub(crate) enum Opens<'a> {
    /// Those that are named `*.team`, or that have a list of states, as every key file in use does.
    Named,
    NamedAnd(&'a Paths),
    All,
}

/// The names of some files, by their absolute directories.
pub(crate) struct Paths(HashMap<PathBuf, HashSet<OsString>>);

impl FromIterator<PathBuf> for Paths {
    fn from_iter<T: IntoIterator<Item = PathBuf>>(paths: T) -> Self {
        let mut names = HashMap::<_, HashSet<_>>::new();
        for path in paths {
            if let Some((directory, name)) = path.parent().zip(path.file_name()) {
                let beside = names.entry(directory.to_owned()).or_default();
                beside.insert(name.to_owned());
            }
        }
        Self(names)
    }
}

/// The key files of a repository.
pub(crate) struct KeyFiles {
    /// The valid ones, with their absolute paths. The contents are not authenticated.
    pub(crate) valid: Vec<(PathBuf, Contents)>,
    directory_errors: Vec<Message>,
    /// Why the other ones cannot be read.
    pub(crate) errors: Vec<Message>,
    lookup: Lookup,
}

impl KeyFiles {
    pub(crate) fn read(top: &Path, opens: Opens<'_>) -> Self {
        let lookup = Lookup::new(Environment::current(), None, true);
        let found = search_with(&lookup, top, opens);

        let mut files = Self {
            valid: Vec::new(),
            directory_errors: found.directory_errors,
            errors: found.key_file_errors,
            lookup,
        };
        for path in found.key_files {
            let parsed = KeyFile::read(&relative(&path));
            files.insert(path, parsed.map_err(Error::from));
        }
        files
    }

    /// Adds a key file that the search could not open, because it is only in Git's index.
    pub(super) fn add(&mut self, path: &Path, bytes: &[u8]) {
        let is_known = self.valid.iter().any(|(other, _)| other == path);
        if !is_known && !self.lookup.excludes(path) {
            let parsed = KeyFile::parse(bytes, &shown(path));
            self.insert(path.to_owned(), parsed.map_err(Error::from));
        }
    }

    fn insert(&mut self, path: PathBuf, parsed: Result<KeyFile, Error>) {
        match parsed {
            Ok(file) => self.valid.push((path, file.contents)),
            Err(error) => {
                // A suggested `team` command would act on this command's key file instead.
                let error = error.explain().without_help();
                if !self.errors.contains(&error) {
                    self.errors.push(error);
                }
            }
        }
    }

    /// Says what the search could not read, if anything.
    pub(crate) fn omission(&self) -> Option<Message> {
        let errors = [&self.directory_errors[..], &self.errors].concat();
        (!errors.is_empty()).then(|| {
            message!(
                "the search for other key files is incomplete",
                causes = errors
            )
        })
    }
}

/// Why a search reports a file.
enum Match {
    Config,
    KeyFile,
    UnreadableKeyFile(io::Error),
    StateFile,
}

/// The files in a directory tree that decide who has access, with absolute paths.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) key_files: Vec<PathBuf>,
    pub(crate) configs: Vec<PathBuf>,
    /// The states and backups, by their names or their envelopes, whether or not a backend has them.
    pub(crate) state_files: Vec<PathBuf>,
    /// The other repositories, which were not searched.
    pub(crate) repositories: Vec<PathBuf>,
    /// Why there may be other files of any kind.
    pub(crate) directory_errors: Vec<Message>,
    /// Why there may be other key files.
    pub(crate) key_file_errors: Vec<Message>,
}

/// Like the search for states, this skips downloads, other repositories and excluded paths.
pub(crate) fn search(lookup: &Lookup, top: &Path) -> Found {
    search_with(lookup, top, Opens::All)
}

/// Like [`search`], but finds only the files that it `opens`.
fn search_with(lookup: &Lookup, top: &Path, opens: Opens<'_>) -> Found {
    let top = canonical(top);
    let mut found = Found::default();
    let files = match opens {
        Opens::Named | Opens::NamedAnd(_) => Files::NearKeyFiles,
        Opens::All => Files::All,
    };
    let listings = list_directories(lookup, &top, files, &mut found);

    let matches = map_on_cores(&listings, |listing| matches_in(listing, opens));
    for (path, reason) in matches.into_iter().flatten() {
        if !is_included(lookup, &path) {
            continue;
        }
        match reason {
            Match::Config => found.configs.push(path),
            Match::KeyFile => found.key_files.push(canonical(&path)),
            Match::UnreadableKeyFile(error) => {
                found.key_file_errors.push(unreadable(&path, &error));
            }
            Match::StateFile => found.state_files.push(path),
        }
    }

    found.key_files.sort();
    found.key_files.dedup();
    found
}

/// The directories to search, sorted. Records those that it has to leave out in `found`.
fn list_directories(lookup: &Lookup, top: &Path, files: Files, found: &mut Found) -> Vec<Listing> {
    let mut listings = Vec::new();
    let mut level = vec![top.to_owned()];
    while !level.is_empty() {
        let paths = Vec::from_iter(level.iter().map(PathBuf::as_path));
        let mut next_level = Vec::new();

        for (&directory, listing) in paths.iter().zip(Listing::read_each(&paths, files)) {
            match listing {
                Ok(listing) if directory != top && listing.is_download() => {}
                Ok(listing) if directory != top && listing.is_repository => {
                    if is_included(lookup, directory) {
                        found.repositories.push(listing.path);
                    }
                }
                // A home directory inside the checkout has the copies of earlier key files.
                Ok(_) if directory.ends_with(copies::DIRECTORY) => {}
                Ok(listing) => {
                    next_level.extend_from_slice(&listing.directories);
                    listings.push(listing);
                }
                Err(_) if directory != top && is_ignored_data(directory) => {}
                Err(_) if !is_included(lookup, directory) => {}
                Err(error) => found.directory_errors.push(unreadable(directory, &error)),
            }
        }
        level = next_level;
    }

    found.repositories.sort();
    listings.sort_by(|one, other| one.path.cmp(&other.path));
    listings
}

/// Examines the files of one directory.
fn matches_in(listing: &Listing, opens: Opens<'_>) -> Vec<(PathBuf, Match)> {
    let directory = &listing.path;
    let with_list = Vec::from_iter(
        listing
            .files
            .iter()
            .filter_map(|name| name.strip_suffix(STATES_EXTENSION)?.strip_suffix('.')),
    );

    let mut names = Vec::from_iter(listing.files.iter().map(String::as_str));
    if !matches!(opens, Opens::All) {
        names.retain(|name| name.ends_with(".team") || with_list.contains(name));
    }
    if let Opens::NamedAnd(Paths(others)) = opens {
        let others = others.get(directory).into_iter().flatten();
        names.extend(others.filter_map(|name| name.to_str()));
        names.sort_unstable();
        names.dedup();
    }

    let mut heads = Heads::of(listing);
    let mut matches = Vec::new();
    for name in names {
        let is_named_team = name.ends_with(".team");
        let path = directory.join(name);
        let reason = match heads.read(name) {
            _ if name == FILE_NAME => Match::Config,
            Ok(head) if has_header(&head) => Match::KeyFile,
            Err(error) if is_named_team => Match::UnreadableKeyFile(error),
            Ok(head) if is_envelope(&head) => Match::StateFile,
            _ if has_state_name(&path.to_string_lossy()) => Match::StateFile,
            _ => continue,
        };
        matches.push((path, reason));
    }
    matches
}

fn is_included(lookup: &Lookup, path: &Path) -> bool {
    let declared = lookup.declared(path.parent().unwrap_or(path));
    !declared.is_ok_and(|states| states.excludes(path))
}

fn unreadable(path: &Path, error: &io::Error) -> Message {
    Error::from(unreadable_path(path, error)).explain()
}

/// Where to search for the key files that are related to an absolute directory. Outside a
/// repository, that is the working directory if it contains this one.
pub(crate) fn top_of(directory: &Path) -> PathBuf {
    let working = canonical(Path::new(""));
    match repository(directory) {
        Some(root) => root.to_owned(),
        None if directory.starts_with(&working) => working,
        None => directory.to_owned(),
    }
}

/// Reads the start of each file in a directory.
struct Heads<'a> {
    listing: &'a Listing,
    /// Opened for the first file, so that the system resolves its path only once.
    directory: Option<File>,
}

impl<'a> Heads<'a> {
    fn of(listing: &'a Listing) -> Self {
        Self {
            listing,
            directory: None,
        }
    }

    /// Empty if the file is gone, or is neither a regular file nor a link to one.
    fn read(&mut self, name: &str) -> io::Result<Vec<u8>> {
        let file = match self.open(name) {
            Ok(Some(file)) => file,
            Err(error) if !is_absent(&error) => return Err(error),
            Ok(None) | Err(_) => return Ok(Vec::new()),
        };

        let mut head = Vec::with_capacity(HEAD_LENGTH);
        file.take(HEAD_LENGTH as u64).read_to_end(&mut head)?;
        Ok(head)
    }

    fn open(&mut self, name: &str) -> io::Result<Option<File>> {
        // Reading a pipe would take data that is meant for another reader.
        if self.listing.has_special_file && !self.listing.path.join(name).metadata()?.is_file() {
            return Ok(None);
        }

        let directory = match &self.directory {
            Some(directory) => directory,
            None => self.directory.insert(File::open(&self.listing.path)?),
        };
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        Ok(Some(openat(directory, name, flags, Mode::empty())?.into()))
    }
}

/// Whether a file starts like a key file.
pub(super) fn has_header(start: &[u8]) -> bool {
    let head = &start[..start.len().min(HEAD_LENGTH)];
    memmem::find(head, HEADER.as_bytes()).is_some()
}

/// `-state=FILE` can give an encrypted state any name. OpenTofu 1.12 indents the envelope.
fn is_envelope(head: &[u8]) -> bool {
    let mut head = head.to_vec();
    head.retain(|byte| !byte.is_ascii_whitespace());
    head.starts_with(br#"{"serial":"#) && memmem::find(&head, br#","lineage":""#).is_some()
}
