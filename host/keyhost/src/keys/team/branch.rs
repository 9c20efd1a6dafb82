//! Detects a checkout that lacks a removal or a key file that a remote's default branch has.
//!
//! That branch's files are not authenticated, so only `strict` turns the warning into an error.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::slice;
use std::sync::Arc;

use keyhost_config::lookup::{outside_caches, relative};
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message, shell_word};
use keyhost_secrets::shown_text;

use super::contents::Contents;
use super::file::{HEADER, KeyFile};
use super::{FILE_NAME, Team};
use crate::error::{Result, failure, strictly};
use crate::keys::cache::lock;
use crate::keys::git;
use crate::keys::key_provider::KeyProviders;

/// What a checkout lacks.
#[derive(Clone)]
pub(crate) struct Outdated {
    pub(crate) warning: Message,
    /// `false` if the clone has too little history to rule out that the branch is right.
    pub(crate) is_certain: bool,
}

/// Warns or fails before keyhost itself encrypts with the provider at `address`.
pub(crate) fn check(providers: &KeyProviders<'_>, address: &Address) -> Result<()> {
    let warning = lock(&providers.teams.outdated)
        .entry(address.clone())
        .or_insert_with(|| Checkout::of(providers, address)?.missing_removal())
        .clone();
    let Some(warning) = warning else {
        return Ok(());
    };
    if providers.config.is_strict() {
        return Err(failure(strictly(warning)));
    }

    providers.user.warn_once(&warning);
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
pub(crate) fn nearer_key_file(
    providers: &KeyProviders<'_>,
    address: &Address,
    module: &Path,
) -> Option<Outdated> {
    lock(&providers.teams.nearer)
        .entry((address.clone(), module.to_owned()))
        .or_insert_with(|| Checkout::of(providers, address)?.nearer_key_file(module))
        .clone()
}

/// The checkout's version of a key file that encrypts.
struct Checkout {
    team: Arc<Team>,
    path: PathBuf,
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
        Some(Self { team, path })
    }

    fn outdated(&self, module: &Path) -> Option<Outdated> {
        // One query of all paths settles the usual case.
        let own = &self.team.file.contents;
        let paths = [vec![self.path.clone()], self.nearer_paths(module)].concat();
        let is_current = versions(&paths, &git::DEFAULT_BRANCHES)
            .iter()
            .all(|theirs| theirs.is_related_to(own) && missing_removals(own, theirs).is_none());
        if is_current {
            return None;
        }

        match self.missing_removal() {
            Some(warning) => Some(Outdated {
                warning,
                is_certain: true,
            }),
            None => self.nearer_key_file(module),
        }
    }

    fn missing_removal(&self) -> Option<Message> {
        let own = &self.team.file.contents;
        let names = versions(slice::from_ref(&self.path), &git::DEFAULT_BRANCHES)
            .iter()
            .find_map(|theirs| missing_removals(own, theirs))?;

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
        Some(warning)
    }

    /// A default branch whose key file has the removal, and can replace this one without the loss of
    /// a generation.
    fn replacing_branch(&self) -> Option<&'static str> {
        let own = &self.team.file.contents;
        let can_replace = |theirs: &Contents| {
            theirs.has(&own.current().reference) && missing_removals(own, theirs).is_some()
        };
        git::DEFAULT_BRANCHES.into_iter().find(|branch| {
            versions(slice::from_ref(&self.path), &[branch])
                .iter()
                .any(can_replace)
        })
    }

    /// Finds another team's key file that a default branch has nearer to `module`. If the current
    /// branch has had that file, it has deleted it on purpose.
    fn nearer_key_file(&self, module: &Path) -> Option<Outdated> {
        self.nearer_paths(module).into_iter().find_map(|path| {
            // A fork that has replaced the key file has nothing to do with the original's teams.
            let applies = |branch| {
                self.is_other_team(&path, &[branch]) && !self.is_other_team(&self.path, &[branch])
            };
            if !self.is_other_team(&path, &git::DEFAULT_BRANCHES)
                || !git::DEFAULT_BRANCHES.into_iter().any(applies)
            {
                return None;
            }

            let was_committed = git::was_committed(&path);
            let warning = message!(
                "the remote's default branch has {}, but this checkout has not",
                shown_text::path(&relative(&path)),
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
        })
    }

    /// Whether one of these branches has another team's key file at `path`.
    fn is_other_team(&self, path: &Path, branches: &[&str]) -> bool {
        versions(&[path.to_owned()], branches)
            .iter()
            .any(|theirs| !theirs.is_related_to(&self.team.file.contents))
    }

    /// The absent key files that would be nearer to the absolute directory `module` than this one.
    fn nearer_paths(&self, module: &Path) -> Vec<PathBuf> {
        outside_caches(module)
            .ancestors()
            .take_while(|directory| !self.path.starts_with(directory))
            .map(|directory| directory.join(FILE_NAME))
            .filter(|path| !path.exists())
            .collect()
    }
}

/// The distinct versions of the key files at `paths` on these remote branches.
fn versions(paths: &[PathBuf], branches: &[&str]) -> Vec<Contents> {
    let concatenated = git::on_remote_branches(paths, branches).unwrap_or_default();
    let texts: BTreeSet<_> = concatenated.split(HEADER).collect();
    texts
        .into_iter()
        .flat_map(|rest| KeyFile::parse(format!("{HEADER}{rest}").as_bytes(), ""))
        .map(|file| file.contents)
        .collect()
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
