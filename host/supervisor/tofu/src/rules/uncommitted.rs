//! Refuses to make states depend on a secret that only this checkout has.
//!
//! A *generation* is one version of a team key's secret, and is stored in the team's key file. If a
//! new one is lost, as with a CI job's checkout, so are the states that were rekeyed with it, unless
//! a recovery key or a member's public key can recover them.

use keyhost_config::paths::{canonical, shown};
use keyhost_git as git;
use keyhost_keys::error::{Result, refused};
use keyhost_secrets::message::{Rule, message};
use keyhost_team::file::KeyFile;

use super::write::{RekeyedState, Write};

/// Fails if no public key could recover what the new key encrypts, and its generation is on no remote
/// branch. In a repository without a remote, a commit is enough.
pub(super) fn check_generation(write: &Write<'_>, _: &RekeyedState<'_>) -> Result<()> {
    let teams = write.providers.teams();
    let address = write.new.provider();
    let Some(team) = address.and_then(|address| teams.unrecoverable_team(address)) else {
        return Ok(());
    };
    let path = canonical(&team.block.path);
    if !git::is_in_repository(&path) {
        return Ok(());
    }

    let current = team.file.contents.current().reference;
    let has_current =
        |bytes: &[u8]| KeyFile::parse(bytes, "").is_ok_and(|file| file.contents.has(&current));
    let has_remote = git::key_file::has_remote(&path);
    if git::key_file::is_saved(&path, has_remote, has_current) {
        return Ok(());
    }

    let (place, help) = if has_remote {
        ("on no remote branch", "commit and push the key file first")
    } else {
        ("not committed", "commit the key file first")
    };
    Err(refused(message!(
        "generation {} of {} is {place}, and no key could recover the states without it",
        current.number,
        shown(&path),
        help = "{help}",
        under = Rule::Losses
    )))
}
