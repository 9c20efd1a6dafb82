//! Finds a tracked file from which a variable gets its secret.
//!
//! The passphrase that `keyhost init` generates counts even if no configuration names it. The user
//! may have changed to another secret, and left that file behind.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};

use keyhost_config::Config;
use keyhost_config::paths::{argument, identity, shown, target};
use keyhost_git::index::{self, Entry, Index};
use keyhost_secrets::file;
use keyhost_secrets::message::message;

use super::{Finding, Kind};
use crate::checkout::Checkout;
use crate::defaults::PASSPHRASE_FILE;

/// How much of a secret is compared, in bytes.
const MAXIMUM_SIZE: usize = 1 << 20;

pub(super) fn search(checkout: &Checkout) -> Vec<Finding> {
    let configs = checkout.valid_configs();
    configs
        .flat_map(|config| of_config(checkout, config))
        .collect()
}

pub(crate) fn of_config(checkout: &Checkout, config: &Config) -> Vec<Finding> {
    let repository = &checkout.repository;
    let Some(index) = repository.index() else {
        return Vec::new();
    };

    let mut findings = Vec::new();
    for path in paths_of(config) {
        // A link has no secret itself, but its target may be tracked.
        let is_file = |entry: &Entry<'_>| entry.kind == index::Kind::File;
        let entry = [identity(&path), target(&path)]
            .iter()
            .find_map(|path| repository.tracked(path).filter(is_file));
        let Some(entry) = entry else {
            continue;
        };

        let path = repository.top().join(entry.path);
        if !checkout.lookup.excludes(&path) && !is_encrypted_by_filter(index, entry) {
            let message = message!(
                "{} is tracked by git",
                shown(&path),
                help = "run `git rm --cached {}`; if it was pushed, rotate the passphrase",
                argument(&path)
            );
            findings.push(Finding::new(Kind::SecretInGit, "git", message));
        }
    }
    findings
}

/// The files that have, or once had, a configuration's secrets.
pub(crate) fn paths_of(config: &Config) -> BTreeSet<PathBuf> {
    let named = config.secret_files().map(Path::to_owned);
    named
        .chain([config.directory().join(PASSPHRASE_FILE)])
        .collect()
}

/// A clone that has not set up the filter stages the file as it is. If it has not unlocked the file
/// either, both versions are the ciphertext, which is no text.
fn is_encrypted_by_filter(index: &Index, entry: Entry<'_>) -> bool {
    let filtered = index.filtered_among(&[entry.path]).unwrap_or_default();
    if filtered.is_empty() {
        return false;
    }

    let on_disk = file::read(&index.top().join(entry.path), MAXIMUM_SIZE).ok();
    let mut is_readable = false;
    let compared = index.read_each(&[entry], |_, blob| {
        let staged = file::read_from(blob.take(MAXIMUM_SIZE as u64), MAXIMUM_SIZE)?;
        is_readable = on_disk.as_ref() == Some(&staged) && str::from_utf8(&staged).is_ok();
        Ok(())
    });
    compared.is_ok() && !is_readable
}
