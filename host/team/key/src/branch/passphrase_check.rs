//! Tests a passphrase against the default branch's `keyhost.check`.
//!
//! A branch from before a change of passphrase has the earlier check, which the earlier passphrase
//! matches. The two files are not compared with each other, because a branch that lacks the check, or
//! has one with another salt, may well have the right passphrase.

use std::path::Path;

use keyhost_config::paths::shown;
use keyhost_git::default_branch::{Ask, DefaultBranch, Standing};
use keyhost_secrets::message::message;

use super::{Compared, Outdated, all_of, cannot_compare, require_merged};

/// Why the checkout may lack a change of the passphrase whose check is at the absolute `path`.
/// `is_contradicted_by` tests the passphrase against the contents of a check.
pub fn outdated_passphrase(
    path: &Path,
    is_contradicted_by: impl Fn(&[u8]) -> bool,
) -> Option<Outdated> {
    // The comparison of the configuration reports a branch that is unavailable.
    let branches = DefaultBranch::all(path, Ask::Server, || false).into_iter();
    let results = branches
        .flatten()
        .filter(|branch| branch.standing == Standing::Main)
        .map(|branch| compare(&branch, path, &is_contradicted_by));
    all_of(results).err()
}

fn compare(
    branch: &DefaultBranch,
    path: &Path,
    is_contradicted_by: impl Fn(&[u8]) -> bool,
) -> Compared {
    let Some(entry) = branch.entries(&[path]).map_err(cannot_compare)?.pop() else {
        return Ok(());
    };
    if !is_contradicted_by(&branch.read(&entry).map_err(cannot_compare)?) {
        return Ok(());
    }

    let refusal = message!(
        "the passphrase does not match the {} of the remote's default branch",
        shown(path),
        cause =
            "if that branch has replaced it, whoever knows it could read what this checkout writes"
    );
    // A state that has this passphrase gains no reader from a write.
    require_merged(branch, path, refusal)
        .map_err(|outdated| Outdated::Unknown(outdated.into_message()))
}
