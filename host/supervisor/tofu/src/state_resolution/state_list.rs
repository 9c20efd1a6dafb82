//! **Rule 5: a team key lists the states that it protects.**
//!
//! `team retire` and `status --check --without` promise that a removed member reads nothing. No
//! search can find every state, but a write knows where it goes. So each write records its
//! location, in a committed file beside the key file. A line means only that *a state may be here*:
//! those checks examine it, or else the user confirms that they could not.
//!
//! `keyhost.team.states` belongs to `keyhost.team`. A line has a module, and the digest of a
//! [`Destination`]. The digest alone identifies the location, so a module with a remote backend can
//! move without a change. A key file from before these lists has none, until `keyhost init` creates it.
//!
//! A checkout may lack modules and states, so it cannot show that a line is obsolete. keyhost
//! therefore only adds lines, except when `rekey` has moved a location to another key.

mod destination;
mod server;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use keyhost_config::paths::{
    as_stored, canonical, composed, directory_of, is_absent, module_name, repository, shown, target,
};
use keyhost_keys::error::{Error, Result, UnitError};
use keyhost_secrets::file;
use keyhost_secrets::message::{Message, command, message};
use keyhost_states::file::LockedFile;
use keyhost_team::STATES_EXTENSION;
use parking_lot::Mutex;
use zeroize::Zeroizing;

use super::tree::{Listing, Tree};
use destination::name_in_list;

pub(crate) use destination::Destination;
pub(crate) use text::{ANY_BELOW, Conflicts, Record, Text};

/// In bytes, which is room for about 100,000 lines.
const MAXIMUM_SIZE: usize = 8 << 20;

/// How long a writer sleeps while another has the list.
const LOCK_INTERVAL: Duration = Duration::from_millis(5);

const HEADER: &str = "# The locations of the states that the key file protects. keyhost adds the lines. Commit this file.\n";

/// Locations, by the key file that encrypts there.
pub(crate) type ByKeyFile = BTreeMap<PathBuf, Vec<Destination>>;

pub(crate) struct StateList {
    /// An absolute path.
    pub(crate) path: PathBuf,
    directory: PathBuf,
    pub(crate) text: Text,
    /// The digests in `text`, and the modules of its lines with `*`. A command looks up each state.
    digests: BTreeSet<String>,
    wildcards: BTreeSet<String>,
}

impl StateList {
    pub(crate) fn path_of(key_file: &Path) -> PathBuf {
        target(key_file).with_added_extension(STATES_EXTENSION)
    }

    /// `None` if the key file has no list.
    pub(crate) fn read(key_file: &Path) -> Result<Option<Self>> {
        let path = Self::path_of(key_file);
        read_bytes(&path)?
            .map(|bytes| Self::parse(&path, &bytes, Conflicts::Refuse))
            .transpose()
    }

    /// Like [`Self::read`], for a check that cannot pass without a list.
    pub(crate) fn require(key_file: &Path) -> Result<Self> {
        Self::read(key_file)?.ok_or_else(|| missing(key_file))
    }

    pub(crate) fn parse(path: &Path, bytes: &[u8], conflicts: Conflicts) -> Result<Self> {
        let name = shown(path);
        let decoded = keyhost_secrets::text::decode(bytes)
            .map_err(|error| refused(message!("cannot read {name}", cause = error)))?;
        let text = Text::parse(&decoded, conflicts)
            .map_err(|error| refused(message!("{name}", then = error)))?;

        let digests = text.records().filter_map(|record| record.digest.clone());
        let wildcards = text.records().filter(|record| record.digest.is_none());
        Ok(Self {
            path: path.to_owned(),
            directory: directory_of(path),
            digests: digests.collect(),
            wildcards: wildcards.map(|record| record.module.clone()).collect(),
            text,
        })
    }

    /// Keeps an existing list, whose states may still have the key file that a new one replaces.
    pub(crate) fn create(key_file: &Path) -> Result<()> {
        let path = Self::path_of(key_file);
        if path.exists() {
            return Ok(());
        }

        let written = File::create_new(&path).and_then(|mut new| new.write_all(HEADER.as_bytes()));
        written.map_err(|error| unwritable(&path, &error))
    }

    /// Applies `change` to an existing list. Returns whether that changed the file. Other processes
    /// and threads wait their turn, as Terragrunt's parallel units must.
    pub(crate) fn edit(
        key_file: &Path,
        conflicts: Conflicts,
        change: impl FnOnce(&mut Self),
    ) -> Result<bool> {
        let path = Self::path_of(key_file);
        let failed = |error: io::Error| unwritable(&path, &error);

        let locked = lock(&path).map_err(failed)?;
        let bytes = locked.read(MAXIMUM_SIZE).map_err(failed)?;
        let mut list = Self::parse(&path, &bytes, conflicts)?;
        let before = Self::parse(&path, &bytes, Conflicts::Refuse).ok();

        change(&mut list);
        if before.is_some_and(|before| before.text == list.text) {
            return Ok(false);
        }

        let text = list.text.to_string();
        if text.len() > MAXIMUM_SIZE {
            return Err(failed(io::ErrorKind::FileTooLarge.into()));
        }
        locked.replace_text(&text).map_err(failed)?;
        Ok(true)
    }

    /// Whether the module needs no line, because it is in another repository than the list, or has
    /// one with `*`.
    pub(crate) fn exempts(&self, destination: &Destination) -> bool {
        self.is_outside(&destination.source) || self.has_wildcard_for(&destination.source)
    }

    /// An earlier release's line for this location, if that did not name the Kubernetes cluster.
    /// Like `*`, it admits the location, but examining one state does not account for it.
    pub(crate) fn any_cluster(&self, destination: &Destination) -> Option<Record> {
        let module = name_in_list(&self.directory, &destination.source);
        Some(Record {
            digest: Some(destination.digest_without_cluster(&self.directory, &module)?),
            module,
        })
    }

    /// Whether an absolute directory is outside the list's repository, where other clones may have
    /// it under another path.
    pub(crate) fn is_outside(&self, module: &Path) -> bool {
        repository(&self.directory).is_some_and(|top| !module.starts_with(top))
    }

    /// Whether a line with `*` admits every location of the module in an absolute directory.
    pub(crate) fn has_wildcard_for(&self, module: &Path) -> bool {
        if self.wildcards.is_empty() {
            return false;
        }

        let name = |directory| name_in_list(&self.directory, directory);
        let has_pattern = |parent| self.wildcards.contains(&(name(parent) + ANY_BELOW));
        self.wildcards.contains(&name(module)) || module.ancestors().skip(1).any(has_pattern)
    }

    /// Whether any line stands for a location of the module in an absolute directory.
    pub(crate) fn has_line_for(&self, module: &Path) -> bool {
        let name = name_in_list(&self.directory, module);
        self.has_wildcard_for(module) || self.text.records().any(|record| record.module == name)
    }

    pub(crate) fn has(&self, destination: &Destination) -> bool {
        self.has_digest_of(&self.record(destination))
    }

    pub(crate) fn has_digest_of(&self, record: &Record) -> bool {
        let digest = record.digest.as_ref();
        digest.is_some_and(|digest| self.digests.contains(digest))
    }

    /// Whether the location has its own line, or one for [any cluster](Self::any_cluster).
    pub(crate) fn covers(&self, destination: &Destination) -> bool {
        let any_cluster = self.any_cluster(destination);
        self.has(destination) || any_cluster.is_some_and(|record| self.has_digest_of(&record))
    }

    /// Whether the location needs a line, and has none.
    pub(crate) fn lacks(&self, destination: &Destination) -> bool {
        !self.covers(destination) && !self.exempts(destination)
    }

    /// The problem of a location that the list [lacks](Self::lacks), for a check.
    pub(crate) fn describe_unlisted(&self, destination: &Destination) -> Message {
        message!(
            "{} does not list a location of {}",
            shown(&self.path),
            module_name(&destination.source),
            cause = "keyhost would refuse a CI job's write to it",
            help = "run `{}`, or add this line, and commit the list:\n  {}",
            command!("init"),
            self.record(destination)
        )
    }

    /// The line for a location.
    pub(crate) fn record(&self, destination: &Destination) -> Record {
        let module = name_in_list(&self.directory, &destination.source);
        Record {
            digest: Some(destination.digest(&self.directory, &module)),
            module,
        }
    }

    /// The line that admits every location of the same module.
    pub(crate) fn wildcard(&self, destination: &Destination) -> Record {
        Record {
            module: name_in_list(&self.directory, &destination.source),
            digest: None,
        }
    }

    /// Adds the locations that the list [lacks](Self::lacks).
    pub(crate) fn add<'a>(&mut self, destinations: impl IntoIterator<Item = &'a Destination>) {
        let mut new = BTreeSet::new();
        for destination in destinations {
            if self.lacks(destination) {
                let record = self.record(destination);
                self.digests.extend(record.digest.clone());
                new.insert(record);
            }
        }
        self.text.insert(new);
    }

    pub(crate) fn remove(&mut self, destination: &Destination) {
        let digest = self.record(destination).digest;
        self.text.remove(|record| record.digest == digest);
        self.digests.retain(|other| Some(other) != digest.as_ref());
    }

    /// The absolute directory of a line's module, or the one above its modules.
    pub(crate) fn module_of(&self, record: &Record) -> PathBuf {
        let name = record.module.trim_suffix(ANY_BELOW);
        let module = as_stored(&self.directory, &composed(name.as_ref()));
        canonical(&self.directory.join(module))
    }

    /// Git leaves a moved module's directory behind if it has ignored files.
    pub(crate) fn has_module(&self, record: &Record) -> bool {
        match Listing::read(&self.module_of(record)) {
            Ok(listing) => listing.is_module() || listing.is_unit(),
            Err(error) => !is_absent(&error),
        }
    }
}

/// The lists in a tree and its hidden directories, where a key file may have been before a move.
pub(crate) fn all_lists_in(tree: &Tree) -> Vec<PathBuf> {
    let hidden = tree.read_hidden();
    lists_in(tree).chain(lists_in(&hidden)).collect()
}

/// A key file can have any name, so its list is recognized by its contents.
fn lists_in(tree: &Tree) -> impl Iterator<Item = PathBuf> {
    tree.team_files()
        .filter(|path| path.extension() == Some(STATES_EXTENSION.as_ref()) && may_be_list(path))
        .cloned()
}

/// The files in a tree that are named `*.team`, or that have a list.
pub(crate) fn key_files_in(tree: &Tree) -> BTreeSet<PathBuf> {
    let listed = lists_in(tree).map(|list| list.with_extension(""));
    let is_named = |path: &&PathBuf| path.to_string_lossy().ends_with(".team");
    let named = tree.team_files().filter(is_named).cloned();
    named.chain(listed.filter(|path| path.is_file())).collect()
}

/// An unreadable file counts, so that the check which needs it fails.
pub(crate) fn may_be_list(path: &Path) -> bool {
    match file::read(path, MAXIMUM_SIZE) {
        Ok(bytes) => is_list(&bytes),
        Err(error) => !is_absent(&error) && error.kind() != io::ErrorKind::FileTooLarge,
    }
}

/// Whether any line is the header or a location. Other programs may use the same extension.
pub(crate) fn is_list(bytes: &[u8]) -> bool {
    let is_known = |line: &str| line == HEADER.trim_end() || Record::parse(line).is_some();
    keyhost_secrets::text::decode(bytes)
        .is_ok_and(|text| text.split(['\r', '\n']).map(str::trim).any(is_known))
}

/// The lists that a command has read. It asks once for each state, and a list has a line for each
/// state, so a list is parsed only if it changes.
#[derive(Default)]
pub(crate) struct ParsedLists(Mutex<BTreeMap<PathBuf, ParsedList>>);

struct ParsedList {
    bytes: Zeroizing<Vec<u8>>,
    list: Arc<StateList>,
}

impl ParsedLists {
    /// Like [`StateList::read`].
    pub(crate) fn read(&self, key_file: &Path) -> Result<Option<Arc<StateList>>> {
        let path = StateList::path_of(key_file);
        let Some(bytes) = read_bytes(&path)? else {
            return Ok(None);
        };

        let mut parsed = self.0.lock();
        if let Some(known) = parsed.get(&path).filter(|known| known.bytes == bytes) {
            return Ok(Some(Arc::clone(&known.list)));
        }
        let list = Arc::new(StateList::parse(&path, &bytes, Conflicts::Refuse)?);
        let known = ParsedList {
            bytes,
            list: Arc::clone(&list),
        };
        parsed.insert(path, known);
        Ok(Some(list))
    }

    /// Like [`StateList::require`].
    pub(crate) fn require(&self, key_file: &Path) -> Result<Arc<StateList>> {
        self.read(key_file)?.ok_or_else(|| missing(key_file))
    }
}

fn read_bytes(path: &Path) -> Result<Option<Zeroizing<Vec<u8>>>> {
    match file::read(path, MAXIMUM_SIZE) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if is_absent(&error) => Ok(None),
        Err(error) => Err(refused(message!(
            "cannot read {}",
            shown(path),
            cause = error
        ))),
    }
}

fn missing(key_file: &Path) -> Error {
    refused(message!(
        "{} has no list of its states",
        shown(key_file),
        help = "run `{}` at the root of the repository, and commit the files that it writes",
        command!("init")
    ))
}

pub(crate) fn refused(message: Message) -> Error {
    UnitError::StateList(message).into()
}

fn unwritable(path: &Path, error: &io::Error) -> Error {
    let cause = keyhost_states::file::explain_failure(error);
    refused(message!("cannot write {}: ", shown(path), then = cause))
}

fn lock(path: &Path) -> io::Result<LockedFile> {
    loop {
        match LockedFile::try_open_exclusive(path)? {
            Some(file) => return Ok(file),
            None => thread::sleep(LOCK_INTERVAL),
        }
    }
}

#[cfg(test)]
mod tests;
