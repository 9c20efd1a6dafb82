//! Detects a checkout whose key file lacks a removal that a remote's default branch has.
//!
//! That version of the file is not authenticated, so only `strict` turns the warning into an error.

use std::collections::BTreeSet;
use std::path::Path;

use keyhost_config::lookup::relative;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message, shell_word};
use keyhost_secrets::shown_text;

use super::Team;
use super::contents::Contents;
use super::file::{HEADER, KeyFile};
use crate::error::{Result, failure, strictly};
use crate::keys::cache::lock;
use crate::keys::git;
use crate::keys::key_provider::KeyProviders;

/// Warns or fails before keyhost itself encrypts with the provider at `address`.
pub(crate) fn check(providers: &KeyProviders<'_>, address: &Address) -> Result<()> {
    let warning = lock(&providers.teams.outdated)
        .entry(address.clone())
        .or_insert_with(|| warning_for(providers, address))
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

/// The warning for encrypting with these providers, if one has an outdated team key. It is not
/// cached, because the user may fetch while an agent runs.
pub(crate) fn warning(providers: &KeyProviders<'_>, addresses: &[Address]) -> Option<Message> {
    addresses
        .iter()
        .find_map(|address| warning_for(providers, address))
}

fn warning_for(providers: &KeyProviders<'_>, address: &Address) -> Option<Message> {
    let address = providers.blocks.team_behind(address)?;
    let writers = [TargetName::State, TargetName::Plan].map(|name| providers.blocks.team_of(&name));
    let only_reads = providers.config.has_target(&TargetName::State)
        && !writers.contains(&Some(address.clone()));
    if only_reads {
        return None;
    }

    let team = Team::load(providers, &address).ok()?;
    let path = team.block.path.canonicalize().ok()?;
    let own = &team.file.contents;
    let names = versions(&path, &git::DEFAULT_BRANCHES)
        .iter()
        .find_map(|theirs| missing_removals(own, theirs))?;

    let mut warning = message!(
        "the remote's default branch has removed {names}, but this checkout's {} has not",
        team.block.name(),
        cause = "the removed keys can decrypt what this checkout encrypts",
        help = "merge that branch before you write a state; if you have already written one, run `keyhost rekey` after the merge"
    );
    if let Some(branch) = replacing_branch(&path, own) {
        let file = shell_word(&shown_text::path(&relative(&path)));
        warning = warning.help(format!(
            "to take only the key file, run `git checkout {branch} -- {file}`"
        ));
    }
    Some(warning)
}

/// A default branch whose key file has the removal, and can replace `own` without the loss of a
/// generation.
fn replacing_branch(path: &Path, own: &Contents) -> Option<&'static str> {
    let can_replace = |theirs: &Contents| {
        theirs.has(&own.current().reference) && missing_removals(own, theirs).is_some()
    };
    git::DEFAULT_BRANCHES
        .into_iter()
        .find(|branch| versions(path, &[branch]).iter().any(can_replace))
}

/// The distinct versions of the key file at `path` on these remote branches.
fn versions(path: &Path, branches: &[&str]) -> Vec<Contents> {
    let concatenated = git::on_remote_branches(path, branches).unwrap_or_default();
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
