//! **Rule 4: a checkout that lacks a removal does not write.**
//!
//! A branch that started before a member was removed still has the old key file, and the former
//! member can decrypt whatever it writes. So before anything is encrypted, the checkout is compared
//! with the remote's [default branch](DefaultBranch). It must not lack:
//!
//! - A *generation* of the [key file](key_file), which is one version of the team's secret.
//! - A commit that *replaces* or deletes the key file. If the checkout has all of that branch's
//!   commits to the file, the difference is its own work, such as the recovery of a lost key file.
//!   A key file that has only [moved](published) is compared at its new place.
//! - A [nearer file](nearer), whatever the kind of key. Here too, a checkout that has the commit has
//!   deleted the file on purpose.
//! - The key file's list of states, without which a write would not record its location.
//! - The removal of an `age` recipient or a recovery key from its [list](key_lists).
//! - A change of the configuration to [another key](other_key).
//!
//! The caller says whether to [ask](Ask) the server for that branch. It need not if the stored state has
//! the checkout's key already, because the write then gives nobody access. If it asks, the history must
//! also not show that a removal was [reverted](reverts). A passphrase is in no file, so the branch's
//! [check](passphrase_check) is tested instead.
//!
//! If neither the server nor the clone has the branch, only a checkout with a committed key file or
//! list of public keys is stopped, because only those record a removal.
//!
//! A comparison that fails leaves the matter [unknown](Outdated::Unknown). Whatever the branch shows,
//! this user's [copies](super::copies) of the key file can show that its generation is retired.
//!
//! The other versions are not authenticated, so they can stop a write, but never supply a key.

mod key_file;
mod key_lists;
mod nearer;
mod other_key;
mod published;

pub mod passphrase_check;
pub mod reverts;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{iter, slice};

use keyhost_config::lookup;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_git::default_branch::{Ask, DefaultBranch, Standing};
use keyhost_git::earlier_lines::is_shallow;
use keyhost_git::key_file::History;
use keyhost_git::{is_committed, worktree};
use keyhost_providers::error::{Result, failure};
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::message::{Message, Rule, message};
use parking_lot::Mutex;

use super::contents::Contents;
use super::error::TeamError;
use super::metadata::Id;
use super::{FILE_NAME, TeamKeys};
use crate::readers::Readers;
use key_file::OwnKeyFile;
use key_lists::KeyList;
use other_key::OwnConfig;
use published::Published;

/// Why a checkout may not write. Each message is a complete refusal.
#[derive(Clone)]
pub enum Outdated {
    /// The checkout lacks a change of the key.
    Lacks(Message),
    /// The comparison failed, or found a difference that need not change the key. A state that
    /// already has the checkout's key settles this, because a write then gives nobody access. A saved
    /// plan does not, since the same checkout may have made it.
    Unknown(Message),
}

impl Outdated {
    /// The refusal, for a caller that has no state to settle an unknown.
    pub fn into_message(self) -> Message {
        match self {
            Self::Lacks(message) | Self::Unknown(message) => message.under(Rule::Removals),
        }
    }
}

/// What a command of `tofu` is about to encrypt.
#[derive(Clone, Copy)]
pub struct ModuleWrite<'a> {
    /// The absolute path of the module whose state or plan it is.
    pub module: &'a Path,
    /// The providers of the keys. There are none for an unencrypted state.
    pub addresses: &'a [Address],
    /// Whether the command may be the one that takes the module down. A team often deletes a module with
    /// its key first, and then destroys it from the commit before.
    pub may_be_teardown: bool,
}

type Compared<T = ()> = std::result::Result<T, Outdated>;

impl TeamKeys<'_> {
    /// Why this checkout may not make the write, if there is a reason. It is not cached, because the user
    /// may fetch while an agent runs.
    pub fn outdated_checkout(&self, write: ModuleWrite<'_>, ask: Ask) -> Option<Outdated> {
        let files = OwnFiles {
            nearer: nearer::paths(*self, write.module),
            torn_down: write.may_be_teardown.then_some(write.module),
            ..OwnFiles::of(*self, write.addresses, ask)
        };

        match files.compare() {
            // A shallow clone cannot tell whose change a difference is, but the server can.
            Err(Outdated::Lacks(_)) if ask == Ask::Clone && is_shallow(write.module) => {
                self.outdated_checkout(write, Ask::Server)
            }
            result => result.err(),
        }
    }

    /// The part of [`TeamKeys::outdated_checkout`] that depends on the module, for keyhost's own commands.
    pub fn nearer_file_on_default_branch(&self, module: &Path) -> Option<Message> {
        let nearer = nearer::paths(*self, module);
        let top = worktree(nearer.first()?)?;

        let mut published = self.state.comparisons.published.lock();
        let branches = published.entry(top.to_owned()).or_insert_with(|| {
            let writer = self.providers.writer_of(&TargetName::State);
            OwnFiles::of(*self, writer.as_slice(), Ask::Server).with_all_nearer_files(top)
        });
        let results = branches.iter().map(|published| match published {
            Ok(published) => nearer::compare(published, &nearer),
            Err(outdated) => Err(outdated.clone()),
        });
        all_of(results).err().map(Outdated::into_message)
    }

    /// The rest of [`TeamKeys::outdated_checkout`], for keyhost's own commands: the files behind `address`.
    pub fn outdated_key_file(&self, address: &Address, ask: Ask) -> Option<Message> {
        let mut results = self.state.comparisons.key_files.lock();
        let result = results
            .entry((address.clone(), ask))
            .or_insert_with(|| OwnFiles::of(*self, slice::from_ref(address), ask).compare());
        result.clone().err().map(Outdated::into_message)
    }

    /// Fails if a state with the `stored` metadata has a reader whom the key file behind `address`
    /// lacks, although it has the same generation. That reader knows the secret, so a write would only
    /// hide their access. This happens after a `git revert` of the commit that added them.
    ///
    /// A reader whom the default branch lists is a member in good standing, whom this checkout has not
    /// heard of yet.
    pub fn check_dropped_readers(&self, address: &Address, stored: &StoredMetadata) -> Result<()> {
        let Some(own) = OwnKeyFile::of(*self, address) else {
            return Ok(());
        };
        let stored = Readers::of(stored);
        let mut listed = own.contents().readers();
        if stored.unlisted_readers(&listed).is_empty() {
            return Ok(());
        }

        for theirs in main_versions(&own).map_err(|outdated| failure(outdated.into_message()))? {
            let readers = theirs.readers();
            listed.recipients.extend(readers.recipients);
            listed.recovery.extend(readers.recovery);
            listed.team_providers.extend(readers.team_providers);
        }
        match stored.unlisted_readers(&listed).into_iter().next() {
            Some(reader) => Err(own
                .team
                .block
                .name_in(TeamError::UnlistedReader(reader).into())),
            None => Ok(()),
        }
    }
}

/// What a command has found out about the default branches, so that Git runs once for many states.
#[derive(Default)]
pub(crate) struct Comparisons {
    key_files: Mutex<BTreeMap<(Address, Ask), Compared>>,
    /// For each worktree, the configurations and key files of its default branches.
    published: Mutex<BTreeMap<PathBuf, Vec<Compared<Published>>>>,
    /// For a key file, a generation and a history, the commit that has it retired, if any.
    retirements: Mutex<BTreeMap<(PathBuf, Id, History), Option<String>>>,
}

/// The checkout's files that decide who can read what some providers encrypt.
struct OwnFiles<'a> {
    teams: TeamKeys<'a>,
    ask: Ask,
    key_files: Vec<OwnKeyFile>,
    lists: Vec<KeyList>,
    config: Option<OwnConfig<'a>>,
    /// The [paths](nearer::paths) at which a file would give the module another key.
    nearer: Vec<PathBuf>,
    /// The module, if the write [may be its teardown](ModuleWrite::may_be_teardown).
    torn_down: Option<&'a Path>,
}

impl<'a> OwnFiles<'a> {
    fn of(teams: TeamKeys<'a>, addresses: &[Address], ask: Ask) -> Self {
        Self {
            teams,
            ask,
            key_files: addresses
                .iter()
                .filter_map(|address| OwnKeyFile::of(teams, address))
                .collect(),
            lists: KeyList::all(teams.providers, addresses),
            config: OwnConfig::of(teams.providers, addresses),
            nearer: Vec::new(),
            torn_down: None,
        }
    }

    /// With [`Ask::Clone`], this usually starts four Git processes: for the branch, its files, the key
    /// file and the configuration.
    fn compare(&self) -> Compared {
        let paths: Vec<&Path> = self
            .lists_of_readers()
            .chain(self.key_files.iter().map(|own| &own.states))
            .chain(self.config.iter().map(|config| &config.path))
            .chain(&self.nearer)
            .map(PathBuf::as_path)
            .collect();

        // A key file can be in another repository than the module, such as a submodule.
        let worktrees: BTreeSet<_> = paths.iter().filter_map(|path| worktree(path)).collect();
        let branches = worktrees
            .into_iter()
            .flat_map(|top| self.default_branches(top))
            .map(|branch| self.compare_with(branch?, &paths));

        let copies = self.key_files.iter().map(OwnKeyFile::compare_with_copies);
        let histories = self
            .key_files
            .iter()
            .filter(|_| self.ask == Ask::Server)
            .map(|own| reverts::compare(self.teams, &own.team.block));
        all_of(branches.chain(copies).chain(histories))
    }

    fn compare_with(&self, branch: DefaultBranch, paths: &[&Path]) -> Compared {
        let standing = branch.standing;
        let published = branch
            .entries(paths)
            .and_then(|entries| Published::new(branch, entries, &self.key_files));
        let published = match published {
            Ok(published) => published,
            Err(_) if standing == Standing::Secondary => return Ok(()),
            Err(cause) => return Err(cannot_compare(cause)),
        };

        let is_torn_down = |path: &Path| {
            self.torn_down
                .is_some_and(|module| published.has_deleted_with_module(path, module))
        };
        let counts = |path: &Path| published.branch.covers(path) && !is_torn_down(path);
        let key_files = self.key_files.iter().filter(|own| counts(&own.path));
        if standing == Standing::Secondary {
            return all_of(key_files.map(|own| own.compare_removals(&published)));
        }

        let lists = self.lists.iter().filter(|list| counts(&list.path));
        let config = self.config.as_ref().filter(|config| counts(&config.path));
        all_of(
            key_files
                .map(|own| own.compare(&published, config))
                .chain(lists.map(|list| list.compare(&published)))
                .chain(iter::once_with(|| {
                    nearer::compare(&published, &self.nearer)
                }))
                .chain(config.iter().map(|config| config.compare(&published))),
        )
    }

    /// The main default branches of the worktree `top`, with what [`nearer::compare`] needs for any
    /// module.
    fn with_all_nearer_files(&self, top: &Path) -> Vec<Compared<Published>> {
        let is_wanted = |path: &Path| {
            path.ends_with(lookup::FILE_NAME)
                || path.ends_with(FILE_NAME)
                || self.key_files.iter().any(|own| own.path == path)
        };
        let with_files = |branch: Compared<DefaultBranch>| {
            let branch = branch?;
            let entries = branch.entries_where(is_wanted).map_err(cannot_compare)?;
            Published::new(branch, entries, &self.key_files).map_err(cannot_compare)
        };

        let branches = self.default_branches(top).filter(may_be_main);
        branches.map(with_files).collect()
    }

    fn default_branches(
        &self,
        top: &Path,
    ) -> impl Iterator<Item = Compared<DefaultBranch>> + use<> {
        let is_required = || self.lists_of_readers().any(|path| is_committed(path));
        let branches = DefaultBranch::all(top, self.ask, is_required).into_iter();
        branches.map(|branch| branch.map_err(cannot_compare))
    }

    fn lists_of_readers(&self) -> impl Iterator<Item = &PathBuf> {
        let key_files = self.key_files.iter().map(|own| &own.path);
        key_files.chain(self.lists.iter().map(|list| &list.path))
    }
}

/// The related versions of a key file on the main remote's default branch.
fn main_versions(own: &OwnKeyFile) -> Compared<Vec<Contents>> {
    let branches =
        DefaultBranch::all(&own.path, Ask::Server, || is_committed(&own.path)).into_iter();
    let branches = branches.map(|branch| branch.map_err(cannot_compare));

    let mut versions = Vec::new();
    for branch in branches.filter(may_be_main) {
        let branch = branch?;
        let entries = branch.entries(&[&own.path]).map_err(cannot_compare)?;
        let published =
            Published::new(branch, entries, slice::from_ref(own)).map_err(cannot_compare)?;
        let related = own.related_versions(&published)?;
        versions.extend(related.into_iter().map(|(_, contents)| contents));
    }
    Ok(versions)
}

fn may_be_main(branch: &Compared<DefaultBranch>) -> bool {
    !matches!(branch, Ok(branch) if branch.standing == Standing::Secondary)
}

/// The first certain refusal, or else the first unknown. A state could settle an unknown, so one must
/// not hide the results after it.
fn all_of(results: impl Iterator<Item = Compared>) -> Compared {
    let mut outcome = Ok(());
    for result in results {
        if matches!(result, Err(Outdated::Lacks(_))) {
            return result;
        }
        outcome = outcome.and(result);
    }
    outcome
}

/// Returns `refusal` with advice, unless `HEAD` has all of the branch's commits to `path`. The files
/// are known to differ, so it also stands if the history is unavailable.
fn require_merged(branch: &DefaultBranch, path: &Path, refusal: Message) -> Compared {
    let refusal = match branch.has_unmerged_change(path) {
        Ok(false) => return Ok(()),
        Ok(true) if branch.is_cut_off() => refusal
            .cause("the clone is shallow, so keyhost cannot tell whether that is on purpose")
            .help("run `git fetch --unshallow`"),
        Ok(true) => refusal.help(format!("run `{}`", branch.merge_command())),
        Err(cause) => refusal
            .cause("keyhost cannot tell whether that is on purpose")
            .cause(&cause),
    };
    Err(Outdated::Lacks(refusal))
}

fn cannot_compare(cause: Message) -> Outdated {
    Outdated::Unknown(message!(
        "cannot check whether the remote's default branch has changed the key",
        cause = cause
    ))
}
