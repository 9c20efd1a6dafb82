//! Detects a checkout that would encrypt for people whom the default branch has shut out.
//!
//! Before a write, the checkout is compared with the remotes' default branches, as last fetched.
//! It may lack one of two things:
//!
//! - A *removal*. A branch that started before a member was removed still has the old key file, and
//!   the former member can decrypt whatever it writes.
//! - A *nearer file*. A module uses the nearest `keyhost.hcl` in or above its directory. If `prod/`
//!   has got its own configuration or key file since, an old branch still uses the root's team key.
//!
//! | Function | Looks for | Called for |
//! |---|---|---|
//! | [`outdated`] | Both | A key that `tofu` requests, and a state that `rekey` is about to write |
//! | [`check_removals`] | A removal | A state or plan that keyhost encrypts itself |
//! | [`nearer_file`] | A nearer file | A module's state that `keyhost state` writes |
//!
//! The default branch's files are not authenticated, so only `strict` turns the warning into an
//! error. If they cannot be read, the checkout may well be current, so the write gets a warning
//! even under `strict`.

mod remote_versions;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_config::lookup::{self, outside_caches, relative};
use keyhost_config::paths::canonical;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message, shell_word};
use keyhost_secrets::shown_text;

use super::contents::Contents;
use super::{FILE_NAME, Team};
use crate::error::{Result, failure, strictly};
use crate::git;
use crate::keys::key_provider::KeyProviders;
use remote_versions::parse_concatenated;

/// What a checkout lacks.
#[derive(Clone)]
pub(crate) struct Outdated {
    pub(crate) warning: Message,
    /// `false` if the checkout may be current after all. `strict` then only warns.
    pub(crate) is_certain: bool,
}

/// Warns or fails if the key file behind the provider at `address` lacks a removal. The result is
/// cached, so that Git runs once for many files.
pub(crate) fn check_removals(providers: &KeyProviders<'_>, address: &Address) -> Result<()> {
    let outdated = providers
        .teams
        .outdated
        .lock()
        .entry(address.clone())
        .or_insert_with(|| Checkout::of(providers, address)?.missing_removal())
        .clone();
    let Some(outdated) = outdated else {
        return Ok(());
    };
    if outdated.is_certain && providers.config.is_strict() {
        return Err(failure(strictly(outdated.warning)));
    }

    providers.user.warn_once(&outdated.warning);
    Ok(())
}

/// What the checkout lacks for encrypting `module`, for the first of these providers that lacks
/// anything. A certain result comes before an uncertain one, which `strict` would not refuse. It is
/// not cached, because the user may fetch while an agent runs.
pub(crate) fn outdated(
    providers: &KeyProviders<'_>,
    addresses: &[Address],
    module: &Path,
) -> Option<Outdated> {
    addresses
        .iter()
        .filter_map(|address| Checkout::of(providers, address)?.missing_change(module))
        .min_by_key(|outdated| !outdated.is_certain)
}

/// Reports a nearer file that the checkout lacks for `module`. The result is cached, so that Git
/// runs once for all files of a module.
pub(crate) fn nearer_file(
    providers: &KeyProviders<'_>,
    address: &Address,
    module: &Path,
) -> Option<Outdated> {
    providers
        .teams
        .nearer
        .lock()
        .entry((address.clone(), module.to_owned()))
        .or_insert_with(|| Checkout::of(providers, address)?.missing_nearer_file(module))
        .clone()
}

/// The checkout's version of a key file that encrypts.
struct Checkout {
    team: Arc<Team>,
    /// The key file's canonical path.
    path: PathBuf,
    /// The directory of the configuration that uses the key file.
    config_directory: PathBuf,
}

impl Checkout {
    /// Returns `None` if there is nothing to compare, as when the provider uses no team key.
    fn of(providers: &KeyProviders<'_>, address: &Address) -> Option<Self> {
        let address = providers.blocks.team_behind(address)?;
        // A key that only decrypts exposes nothing. Without a `state` block, the configuration does
        // not show what the key is for, so it is checked.
        let writers =
            [TargetName::State, TargetName::Plan].map(|name| providers.blocks.team_of(&name));
        let only_reads = providers.config.has_target(&TargetName::State)
            && !writers.contains(&Some(address.clone()));
        if only_reads {
            return None;
        }

        // A key file that cannot be loaded is reported when its key is requested.
        let team = Team::load(providers, &address).ok()?;
        let path = team.block.path.canonicalize().ok()?;
        Some(Self {
            team,
            path,
            config_directory: canonical(providers.config.directory()),
        })
    }

    fn missing_change(&self, module: &Path) -> Option<Outdated> {
        if self.is_current(module) {
            return None;
        }

        match self.missing_removal() {
            Some(removal) if removal.is_certain => Some(removal),
            // A nearer file says more than a failure to check for removals.
            uncertain => self.missing_nearer_file(module).or(uncertain),
        }
    }

    /// Settles the usual case with one Git process, because every plan waits for it. `false` only
    /// means that the slower checks must run.
    fn is_current(&self, module: &Path) -> bool {
        // Git concatenates the files that exist, and the text is split at each key file's header.
        // Text before the first header gives `None`, so the configurations come first. If no branch
        // has any of the files, there are no parts, and the checkout is current. The last path
        // selects the worktree.
        let mut paths = self.nearer_configs(module);
        paths.extend(self.nearer_key_files(module));
        paths.push(self.path.clone());
        let Some(text) = git::on_remote_branches(&paths, &git::DEFAULT_BRANCHES) else {
            return false;
        };

        parse_concatenated(&text)
            .into_iter()
            .all(|version| version.is_some_and(|theirs| !self.excludes_members(&theirs)))
    }

    /// Reports a removal that the checkout lacks, or else a branch whose key file is unreadable.
    fn missing_removal(&self) -> Option<Outdated> {
        let own = &self.team.file.contents;
        // An `Err` is a version that cannot be read. A branch that lacks the file has no item.
        let versions = remote_versions::read_all(&self.path);
        let names = versions
            .iter()
            .filter_map(|version| version.as_ref().ok())
            .find_map(|theirs| names_removed_only_by(theirs, own));
        let Some(names) = names else {
            return versions
                .into_iter()
                .find_map(|version| version.err())
                .map(cannot_check);
        };

        let mut warning = message!(
            "the remote's default branch has removed {names}, but this checkout's {} has not",
            self.team.block.name(),
            cause = "the removed keys can decrypt what this checkout encrypts",
            help = "merge that branch before you write a state; if you have already written one, run `keyhost rekey` after the merge"
        );
        if let Some(branch) = self.replacing_branch() {
            let file = shell_word(&shown_text::path(&relative(&self.path)));
            warning = warning.help(format!(
                "to take only the key file, run `git checkout {branch} -- {file}`"
            ));
        }
        Some(Outdated {
            warning,
            is_certain: true,
        })
    }

    /// A default branch whose key file has the removal, and can replace this one without the loss
    /// of a generation.
    fn replacing_branch(&self) -> Option<&'static str> {
        let own = &self.team.file.contents;
        let can_replace = |theirs: Contents| {
            theirs.has(&own.current().reference) && names_removed_only_by(&theirs, own).is_some()
        };
        git::DEFAULT_BRANCHES
            .into_iter()
            .find(|branch| self.version_on(branch).is_some_and(can_replace))
    }

    /// Finds a file with which a default branch gives `module` another key. One such branch is
    /// enough, whatever the others have.
    fn missing_nearer_file(&self, module: &Path) -> Option<Outdated> {
        let is_other_key = |text: &str| {
            parse_concatenated(text)
                .iter()
                .flatten()
                .any(|theirs| self.excludes_members(theirs))
        };
        let key_files = self.nearer_key_files(module);
        let other_key = key_files
            .iter()
            .find_map(|path| self.missing_file(path, is_other_key));
        if other_key.is_some() {
            return other_key;
        }

        // Any text that is not a valid key file is a configuration or an unreadable key file.
        // Either may stand for the same key, so the result is uncertain.
        let is_unknown = |text: &str| parse_concatenated(text).iter().any(Option::is_none);
        let outdated = [self.nearer_configs(module), key_files]
            .concat()
            .iter()
            .find_map(|path| self.missing_file(path, is_unknown))?;
        Some(Outdated {
            is_certain: false,
            ..outdated
        })
    }

    /// Reports the absent file `path` if a default branch has a version whose text `matters`.
    fn missing_file(&self, path: &Path, matters: impl Fn(&str) -> bool) -> Option<Outdated> {
        let is_on = |branches: &[&str]| {
            git::on_remote_branches(&[path.to_owned()], branches).is_some_and(|text| matters(&text))
        };
        // One Git process settles the usual case, in which no branch has the file.
        if !is_on(&git::DEFAULT_BRANCHES) {
            return None;
        }

        // A fork that has replaced the key file has nothing to do with the original's teams.
        let applies = |branch| is_on(&[branch]) && !self.is_replaced_on(branch);
        if !git::DEFAULT_BRANCHES.into_iter().any(applies) {
            return None;
        }

        let is_certain = match git::was_committed(path) {
            // The current branch has had the file, so it has deleted it on purpose.
            Some(true) => return None,
            Some(false) => true,
            // The history is incomplete, as in a shallow clone, and may hide such a deletion.
            None => false,
        };

        let warning = message!(
            "the remote's default branch has {}, but this checkout has not",
            shown_text::path(&relative(path)),
            cause = format!(
                "the members of {} can decrypt what this checkout encrypts there",
                self.team.block.name()
            ),
            help = "merge that branch before you write a state; if you have already written one, run `keyhost rekey --migrate-from parent` after the merge"
        );
        Some(Outdated {
            warning,
            is_certain,
        })
    }

    /// Whether `theirs` is another team's key file, or has a removal that this one lacks.
    fn excludes_members(&self, theirs: &Contents) -> bool {
        let own = &self.team.file.contents;
        !theirs.is_related_to(own) || names_removed_only_by(theirs, own).is_some()
    }

    /// Whether a branch has another team's key file in place of this one.
    fn is_replaced_on(&self, branch: &str) -> bool {
        self.version_on(branch)
            .is_some_and(|theirs| !theirs.is_related_to(&self.team.file.contents))
    }

    fn version_on(&self, branch: &str) -> Option<Contents> {
        remote_versions::read_from(branch, &self.path).ok()?
    }

    fn nearer_key_files(&self, module: &Path) -> Vec<PathBuf> {
        nearer_paths(module, &self.path, FILE_NAME)
    }

    fn nearer_configs(&self, module: &Path) -> Vec<PathBuf> {
        nearer_paths(module, &self.config_directory, lookup::FILE_NAME)
    }
}

/// The absent files called `name` that would be nearer to the absolute directory `module` than the
/// path `used`. The search starts above any `.terragrunt-cache` or `.terraform` directory.
fn nearer_paths(module: &Path, used: &Path, name: &str) -> Vec<PathBuf> {
    outside_caches(module)
        .ancestors()
        .take_while(|directory| !used.starts_with(directory))
        .map(|directory| directory.join(name))
        .filter(|path| !path.exists())
        .collect()
}

fn cannot_check(cause: Message) -> Outdated {
    let warning = message!(
        "cannot check whether the remote's default branch has removed a member",
        cause = cause
    );
    Outdated {
        warning,
        is_certain: false,
    }
}

/// The names of the keys that `theirs` has removed, but `own` has not. Returns `None` if there are
/// none, or if `theirs` is another team's file.
fn names_removed_only_by(theirs: &Contents, own: &Contents) -> Option<String> {
    // Both branches may have removed the same key, each in a generation that the other lacks.
    let also_removed = own.removals_since(theirs);
    let missing: BTreeSet<_> = theirs
        .removals_since(own)
        .into_iter()
        .filter(|(_, removal)| also_removed.iter().all(|(_, other)| other.id != removal.id))
        .map(|(_, removal)| &*removal.name)
        .collect();
    if missing.is_empty() || !theirs.is_related_to(own) {
        return None;
    }

    Some(shown_text::sanitize(&Vec::from_iter(missing).join(", ")))
}
