//! Finds key files that share a secret, as they do after an environment's directory was copied.
//!
//! Suppose that `staging/keyhost.team` is a copy of `prod/keyhost.team`, and Bob is added to it. He
//! can then decrypt the states of `prod`, although its file does not list him. Removing him from
//! the copy does not help, because he already knows the secret.
//!
//! A *generation* is one version of a key file's secret, and a file's members know all of its
//! generations. So a file is *exposed* if another has its current generation, and has or had a
//! member that the first file lacks. The files are not authenticated, because this user need not be
//! a member of both.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::paths::{canonical, shown};
use keyhost_keys::key_provider::for_reading_blocks;
use keyhost_providers::NO_SERVICE;
use keyhost_secrets::message::{Message, command, message};
use keyhost_team::contents::Contents;
use keyhost_team::file::KeyFile;
use keyhost_team::member::{Holder, Member};

use super::{Finding, Kind};
use crate::checkout::Checkout;

pub(super) fn search(checkout: &Checkout) -> Vec<Finding> {
    let mut problems = Vec::new();
    for config in checkout.valid_configs() {
        // The search of the configurations reports a key file that is invalid.
        let Some(path) = for_reading_blocks(config).teams().key_file_of_states() else {
            continue;
        };
        let Ok(own) = KeyFile::read(&path) else {
            continue;
        };

        let others = checkout.repository.key_files();
        if let Some(exposure) = describe(&canonical(&path), &own.contents, &others.valid) {
            problems.push(message!(
                "a secret is known outside its team",
                cause = exposure,
                help = "run `{}` for that key file, then `{}` and `{}`",
                command!("team rotate"),
                command!("rekey"),
                command!("team retire")
            ));
        }
        // The search for unencrypted files reports a directory that cannot be listed.
        if !others.errors.is_empty() {
            problems.push(message!(
                "cannot check whether another key file shares a team's secret",
                causes = others.errors.clone(),
                help = "repair or delete those files, make them readable, or exclude them in the `states` block"
            ));
        }
    }

    let finding = |problem| Finding::new(Kind::Exposure, "team", problem);
    problems.into_iter().map(finding).collect()
}

/// Describes how the `others` reveal the current secret of the key file at `path`, if they do.
pub(crate) fn describe(
    path: &Path,
    own: &Contents,
    others: &[(PathBuf, Contents)],
) -> Option<Message> {
    let mut causes: Vec<String> = Vec::new();
    for (other_path, other) in others {
        if other.has(&own.current().reference) {
            for outsider in outsiders(own, other) {
                causes.push(format!(
                    "{} shares that secret and {outsider}",
                    shown(other_path)
                ));
            }
        }
    }
    if causes.is_empty() {
        return None;
    }

    Some(message!(
        "the secret of {} is known outside its team",
        shown(path),
        causes = causes
    ))
}

/// Describes each present or former member of `other` that `own` lacks. A key provider is listed by
/// its address, so it is also an outsider if that address has another key in `other`.
fn outsiders(own: &Contents, other: &Contents) -> BTreeSet<String> {
    let is_same_generation = own.current().reference == other.current().reference;
    let mut found: BTreeSet<String> = BTreeSet::new();

    for member in &other.members {
        let holder = &member.holder;
        match own.member(&holder.id()) {
            None => {
                found.insert(format!("lists the member {holder}"));
            }
            Some(listed) if has_other_key(listed, member, is_same_generation) => {
                found.insert(format!("has another key for the member {holder}"));
            }
            Some(_) => {}
        }
    }

    for (_, removal) in other.removals_since(own) {
        // Replacing a provider's key is recorded as a removal, while the provider stays listed.
        let is_replaced = other
            .providers()
            .any(|key| key.address.to_string() == removal.id);
        // A key that `own` lists is no outsider. One that `other` lists again is no former member.
        let is_listed = own.ids().chain(other.ids()).any(|id| id == removal.id);

        if is_replaced {
            found.insert(format!("has another key for the member {}", removal.name));
        } else if !is_listed {
            found.insert(format!("once listed the member {}", removal.name));
        }
    }
    found
}

/// Whether two entries for one provider's address may have different keys.
fn has_other_key(own: &Member, other: &Member, is_same_generation: bool) -> bool {
    let (Holder::Provider(own_key), Holder::Provider(other_key)) = (&own.holder, &other.holder)
    else {
        return false;
    };

    // `services` says where each block of the provider gets its key, such as a KMS's URL and key.
    if own_key.services != other_key.services {
        return true;
    }

    // A passphrase has no service, which leaves only `secret`, the team's secret as encrypted for
    // this member. That does not change within a generation. So if it differs, each file has added
    // the provider separately after the copy, perhaps with another passphrase. Once either file has
    // been rotated, nothing tells the two apart, so they count as one member.
    let is_derived = own_key
        .services
        .iter()
        .any(|service| service.ends_with(NO_SERVICE));
    is_derived && is_same_generation && own.secret != other.secret
}
