//! Reads the versions of a key file that the remotes' default branches have.
//!
//! Every plan waits for this, so one Git process prints all of them, one after the other. Git prints
//! them as they are stored: no filter runs, because it could be slow or prompt. So a version may be
//! git-crypt's ciphertext, and it may also have conflict markers. Such a version could hide a
//! removal, so it is an error, and never counts as "no key file there".

use std::collections::BTreeSet;
use std::path::Path;

use keyhost_config::lookup::relative;
use keyhost_secrets::message::{Explain, Message, message, shell_word};
use keyhost_secrets::shown_text;

use crate::git;
use crate::keys::team::contents::Contents;
use crate::keys::team::error::{EXEMPT_FROM_FILTER, TeamError};
use crate::keys::team::file::{HEADER, KeyFile};

/// Reads the key file at the absolute `path` from each default branch that has one.
pub(super) fn read_all(path: &Path) -> Vec<Result<Contents, Message>> {
    let concatenated = git::on_remote_branches(&[path.to_owned()], &git::DEFAULT_BRANCHES);
    if let Some(text) = concatenated {
        let versions: Option<Vec<_>> = parse_concatenated(&text).into_iter().collect();
        if let Some(versions) = versions {
            return versions.into_iter().map(Ok).collect();
        }
    } else if let Some(refusal) = git::refusal(path) {
        return vec![Err(refusal)];
    }

    // One branch's unreadable version must not hide another's removal.
    git::DEFAULT_BRANCHES
        .into_iter()
        .filter_map(|branch| read_from(branch, path).transpose())
        .collect()
}

/// Returns `None` if the branch does not exist, or does not have the file.
pub(super) fn read_from(branch: &str, path: &Path) -> Result<Option<Contents>, Message> {
    let object = format!("{branch}:./{}", shown_text::path(&relative(path)));
    let Some(text) = git::on_remote_branches(&[path.to_owned()], &[branch]) else {
        return Err(message!(
            "Git cannot read {object}",
            help = "in a partial clone, `git show {}` fetches it",
            shell_word(&object)
        ));
    };
    if text.is_empty() {
        return Ok(None);
    }

    let error = match KeyFile::parse(text.as_bytes(), &object) {
        Ok(file) => return Ok(Some(file.contents)),
        Err(error) => error,
    };

    // The error's own advice is for a file in the checkout.
    let help = match error {
        TeamError::Conflict(_) => "repair the file on that branch, then run `git fetch`",
        _ => EXEMPT_FROM_FILTER,
    };
    Err(error.explain().without_help().help(help))
}

/// Splits Git's output into its distinct key files. `None` stands for a part that is not one.
pub(super) fn parse_concatenated(text: &str) -> Vec<Option<Contents>> {
    let mut parts = text.split(HEADER);
    let mut versions = Vec::new();
    if parts.next().is_some_and(|before| !before.is_empty()) {
        versions.push(None);
    }

    for rest in BTreeSet::from_iter(parts) {
        let file = KeyFile::parse(format!("{HEADER}{rest}").as_bytes(), "");
        versions.push(file.ok().map(|file| file.contents));
    }
    versions
}
