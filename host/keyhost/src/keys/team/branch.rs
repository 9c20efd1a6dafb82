//! Detects a checkout that lacks a removal or a nearer key that a remote's default branch has.
//!
//! A branch that started before a member was removed still has the old key file, and the former
//! member can decrypt whatever it writes. So a write compares its key file with the default
//! branch's, as last fetched. That branch's files are not authenticated, so only `strict` turns the
//! warning into an error. If they cannot be read, the checkout may well be current, so the write
//! gets a warning even under `strict`.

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
use crate::mutex::lock;
use remote_versions::parse_concatenated;

/// What a checkout lacks.
#[derive(Clone)]
pub(crate) struct Outdated {
    pub(crate) warning: Message,
    /// `false` if keyhost cannot rule out that the branch is right.
    pub(crate) is_certain: bool,
}

/// Warns or fails before keyhost itself encrypts with the provider at `address`.
pub(crate) fn check(providers: &KeyProviders<'_>, address: &Address) -> Result<()> {
    let outdated = lock(&providers.teams.outdated)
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

/// What the checkout lacks for encrypting `module` with these providers. It is not cached, because
/// the user may fetch while an agent runs.
pub(crate) fn outdated(
    providers: &KeyProviders<'_>,
    addresses: &[Address],
    module: &Path,
) -> Option<Outdated> {
    let mut checkouts = addresses
        .iter()
        .filter_map(|address| Checkout::of(providers, address));
    checkouts.find_map(|checkout| checkout.outdated(module))
}

/// Like [`outdated`], apart from what [`check`] reports. Git runs once for all files of a module.
pub(crate) fn nearer_file(
    providers: &KeyProviders<'_>,
    address: &Address,
    module: &Path,
) -> Option<Outdated> {
    lock(&providers.teams.nearer)
        .entry((address.clone(), module.to_owned()))
        .or_insert_with(|| Checkout::of(providers, address)?.nearer_file(module))
        .clone()
}

/// The checkout's version of a key file that encrypts.
struct Checkout {
    team: Arc<Team>,
    path: PathBuf,
    /// The directory of the configuration that uses the key file.
    config_directory: PathBuf,
}

impl Checkout {
    fn of(providers: &KeyProviders<'_>, address: &Address) -> Option<Self> {
        let address = providers.blocks.team_behind(address)?;
        let writers =
            [TargetName::State, TargetName::Plan].map(|name| providers.blocks.team_of(&name));
        let only_reads = providers.config.has_target(&TargetName::State)
            && !writers.contains(&Some(address.clone()));
        if only_reads {
            return None;
        }

        let team = Team::load(providers, &address).ok()?;
        let path = team.block.path.canonicalize().ok()?;
        Some(Self {
            team,
            path,
            config_directory: canonical(providers.config.directory()),
        })
    }

    fn outdated(&self, module: &Path) -> Option<Outdated> {
        if self.is_current(module) {
            return None;
        }

        match self.missing_removal() {
            Some(removal) if removal.is_certain => Some(removal),
            unchecked => self.nearer_file(module).or(unchecked),
        }
    }

    /// Settles the usual case with one query of all paths.
    fn is_current(&self, module: &Path) -> bool {
        let mut paths = self.nearer_configs(module);
        paths.extend(self.nearer_key_files(module));
        paths.push(self.path.clone());
        let Some(text) = git::on_remote_branches(&paths, &git::DEFAULT_BRANCHES) else {
            return false;
        };

        // A nearer configuration comes first in the text, and does not parse as a key file.
        parse_concatenated(&text)
            .into_iter()
            .all(|version| version.is_some_and(|theirs| !self.excludes_members(&theirs)))
    }

    fn missing_removal(&self) -> Option<Outdated> {
        let own = &self.team.file.contents;
        let versions = remote_versions::read_all(&self.path);
        let names = versions
            .iter()
            .flatten()
            .find_map(|theirs| missing_removals(own, theirs));
        let Some(names) = names else {
            return versions
                .into_iter()
                .find_map(|version| version.err())
                .map(unchecked);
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

    /// A default branch whose key file has the removal, and can replace this one without the loss of
    /// a generation.
    fn replacing_branch(&self) -> Option<&'static str> {
        let own = &self.team.file.contents;
        let can_replace = |theirs: Contents| {
            theirs.has(&own.current().reference) && missing_removals(own, &theirs).is_some()
        };
        git::DEFAULT_BRANCHES
            .into_iter()
            .find(|branch| self.version_on(branch).is_some_and(can_replace))
    }

    /// Finds a file with which a default branch gives `module` another key.
    fn nearer_file(&self, module: &Path) -> Option<Outdated> {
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

        // A configuration, or a key file that cannot be read, may stand for the same key.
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

    /// Reports `path` if a default branch has a version that `matters`. If the current branch has had
    /// that file, it has deleted it on purpose.
    fn missing_file(&self, path: &Path, matters: impl Fn(&str) -> bool) -> Option<Outdated> {
        let is_on = |branches: &[&str]| {
            git::on_remote_branches(&[path.to_owned()], branches).is_some_and(|text| matters(&text))
        };
        // A fork that has replaced the key file has nothing to do with the original's teams.
        let applies = |branch| is_on(&[branch]) && !self.is_replaced_on(branch);
        if !is_on(&git::DEFAULT_BRANCHES) || !git::DEFAULT_BRANCHES.into_iter().any(applies) {
            return None;
        }

        let was_committed = git::was_committed(path);
        let warning = message!(
            "the remote's default branch has {}, but this checkout has not",
            shown_text::path(&relative(path)),
            cause = format!(
                "the members of {} can decrypt what this checkout encrypts there",
                self.team.block.name()
            ),
            help = "merge that branch before you write a state; if you have already written one, run `keyhost rekey --migrate-from parent` after the merge"
        );
        (was_committed != Some(true)).then_some(Outdated {
            warning,
            is_certain: was_committed.is_some(),
        })
    }

    /// Whether the key file `theirs` is another team's, or has removed someone whom this one has not.
    fn excludes_members(&self, theirs: &Contents) -> bool {
        let own = &self.team.file.contents;
        !theirs.is_related_to(own) || missing_removals(own, theirs).is_some()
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

/// The absent files called `name` that would be nearer to the absolute directory `module` than `used`.
fn nearer_paths(module: &Path, used: &Path, name: &str) -> Vec<PathBuf> {
    outside_caches(module)
        .ancestors()
        .take_while(|directory| !used.starts_with(directory))
        .map(|directory| directory.join(name))
        .filter(|path| !path.exists())
        .collect()
}

fn unchecked(cause: Message) -> Outdated {
    let warning = message!(
        "cannot check whether the remote's default branch has removed a member",
        cause = cause
    );
    Outdated {
        warning,
        is_certain: false,
    }
}

/// The names of the keys that `theirs` has removed, but `own` has not.
fn missing_removals(own: &Contents, theirs: &Contents) -> Option<String> {
    let done = own.removals_since(theirs);
    let missing: BTreeSet<_> = theirs
        .removals_since(own)
        .into_iter()
        .filter(|(_, removal)| done.iter().all(|(_, other)| other.id != removal.id))
        .map(|(_, removal)| &*removal.name)
        .collect();
    if missing.is_empty() || !theirs.is_related_to(own) {
        return None;
    }

    Some(shown_text::sanitize(&Vec::from_iter(missing).join(", ")))
}
