//! Finds the key files in a directory tree, and the configurations and state files beside them.
//!
//! Key files are recognized by their contents, because a variable can give one any name, and so can
//! whoever copies it. Git's index cannot stand in for that: it knows neither what a file is, nor
//! whether it has changed on disk. `git grep` is slower, because it reads whole files. So a command
//! that promises to find every copy opens every file, with as few system calls as possible, and the
//! others [open fewer](Opens).

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use keyhost_config::lookup::{FILE_NAME, relative};
use keyhost_config::paths::{argument, canonical, identity, is_absent, repository, shown};
use keyhost_git as git;
use keyhost_keys::error::Error;
use keyhost_keys::error::unit::unreadable_path;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::threads::{map_on_cores, side_by_side};
use keyhost_team::contents::Contents;
use keyhost_team::file::{HEADER, KeyFile};
use keyhost_team::metadata::GenerationRef;
use keyhost_team::{STATES_EXTENSION, copies};
use memchr::memmem;
use rustix::fs::{Mode, OFlags, openat};

use crate::state_resolution::backend::has_state_name;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::resolver::file_metadata;
use crate::state_resolution::state_list::key_files_in;
use crate::state_resolution::tree::{Files, Listing, Tree, is_ignored_data};

/// Leaves room for a byte order mark or a conflict marker before the header.
const HEAD_LENGTH: usize = 64;

/// Which files a search opens.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Opens {
    /// Those that are named `*.team`, or that have a list of states, as every key file in use does.
    Named,
    /// Also all others, except those that Git ignores, which can be very many.
    Unignored,
    #[default]
    All,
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
pub(super) struct Found {
    pub(super) key_files: Vec<PathBuf>,
    pub(super) configs: Vec<PathBuf>,
    /// The states and backups, by their names or their envelopes, whether or not a backend has them.
    pub(super) state_files: Vec<PathBuf>,
    /// The other repositories, which were not searched.
    pub(super) repositories: Vec<PathBuf>,
    /// Why there may be other files of any kind.
    pub(super) directory_errors: Vec<Message>,
    /// Why there may be other key files.
    pub(super) key_file_errors: Vec<Message>,
}

/// Like the search for states, this skips downloads, other repositories and excluded paths.
pub(super) fn search(lookup: &Lookup, top: &Path) -> Found {
    search_with(lookup, top, Opens::All)
}

/// Like [`search`], but finds only the files that it `opens`.
fn search_with(lookup: &Lookup, top: &Path, opens: Opens) -> Found {
    let top = canonical(top);
    let mut found = Found::default();
    let mut list = |files| list_directories(lookup, &top, files, &mut found);
    let (ignored, listings) = match opens {
        Opens::Named => (HashSet::new(), list(Files::NearKeyFiles)),
        Opens::Unignored => side_by_side(|| git::ignored_paths(&top), || list(Files::All)),
        Opens::All => (HashSet::new(), list(Files::All)),
    };

    let matches = map_on_cores(&listings, |listing| matches_in(listing, opens, &ignored));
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

/// Examines the files of one directory. `ignored` has the paths that Git ignores, if they matter.
fn matches_in(
    listing: &Listing,
    opens: Opens,
    ignored: &HashSet<PathBuf>,
) -> Vec<(PathBuf, Match)> {
    let directory = &listing.path;
    let is_ignored = |path: &Path| !ignored.is_empty() && ignored.contains(path);
    let opens_others = opens != Opens::Named && !directory.ancestors().any(is_ignored);
    let with_list = Vec::from_iter(
        listing
            .files
            .iter()
            .filter_map(|name| name.strip_suffix(STATES_EXTENSION)?.strip_suffix('.')),
    );

    let mut heads = Heads::of(listing);
    let mut matches = Vec::new();
    for name in &listing.files {
        let is_named_team = name.ends_with(".team");
        let is_named = is_named_team || with_list.contains(&name.as_str());
        if !is_named && !opens_others {
            continue;
        }
        let path = directory.join(name);
        if !is_named && is_ignored(&path) {
            continue;
        }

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

/// Names the key file that an encrypted `file` needs, if the states of `providers` have another key.
pub(crate) fn other_owner(providers: &KeyProviders<'_>, file: &Path) -> Option<Message> {
    let generation = GenerationRef::of(&file_metadata(file)?)?;
    let has_generation = |path: &Path| {
        let contents = KeyFile::read(path).ok()?.contents;
        contents.has(&generation).then_some(contents)
    };
    if providers
        .teams()
        .key_file_of_states()
        .is_some_and(|own| has_generation(&own).is_some())
    {
        return None;
    }

    let tree = Tree::read(&top_of(&canonical(providers.config().directory())));
    let (path, contents) = key_files_in(&tree)
        .into_iter()
        .find_map(|path| Some((path.clone(), has_generation(&path)?)))?;

    let config = path.with_file_name(FILE_NAME);
    let is_own_config = providers.config().file_path().map(identity).as_ref() == Some(&config);
    let advice = if config.is_file() && !is_own_config {
        format!("repeat the command with `--config {}`", argument(&config))
    } else {
        "repeat the command with the configuration, workspace or variables that select that key file".to_owned()
    };
    Some(contents.name_as_owner(&shown(&path)).help(advice))
}

/// Where to search for the key files that are related to an absolute directory. Outside a
/// repository, that is the working directory if it contains this one.
pub(super) fn top_of(directory: &Path) -> PathBuf {
    let working = canonical(Path::new(""));
    match repository(directory) {
        Some(root) => root.to_owned(),
        None if directory.starts_with(&working) => working,
        None => directory.to_owned(),
    }
}

/// The unauthenticated contents of the valid key files below `top`.
pub(super) fn read_all(
    top: &Path,
    opens: Opens,
    warn: impl FnOnce(Message),
) -> Vec<(PathBuf, Contents)> {
    let lookup = Lookup::new(Environment::current(), None, true);
    let found = search_with(&lookup, top, opens);

    let mut errors = [found.directory_errors, found.key_file_errors].concat();
    let mut files = Vec::new();
    for path in found.key_files {
        match KeyFile::read(&relative(&path)).map_err(Error::from) {
            Ok(file) => files.push((path, file.contents)),
            // A suggested `team` command would act on this command's key file instead.
            Err(error) => errors.push(error.explain().without_help()),
        }
    }

    if !errors.is_empty() {
        warn(message!(
            "the search for other key files is incomplete",
            causes = errors
        ));
    }
    files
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

fn has_header(head: &[u8]) -> bool {
    memmem::find(head, HEADER.as_bytes()).is_some()
}

/// `-state=FILE` can give an encrypted state any name. OpenTofu 1.12 indents the envelope.
fn is_envelope(head: &[u8]) -> bool {
    let mut head = head.to_vec();
    head.retain(|byte| !byte.is_ascii_whitespace());
    head.starts_with(br#"{"serial":"#) && memmem::find(&head, br#","lineage":""#).is_some()
}
