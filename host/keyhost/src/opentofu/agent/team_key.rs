//! The checks of a team key that need the state which `tofu` is about to decrypt.
//!
//! `tofu` gets the key to write with when it starts, and reads the state later, once it has the
//! lock. That read is the last moment at which a command can fail without having changed anything.

use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime};

use keyhost_config::reference::Address;
use keyhost_secrets::message::message;

use crate::error::{Result, UnitError};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::team::{Team, branch};
use crate::opentofu::state_resolution::command_line::CommandLine;

/// Fails if the command would store the data of a state for fewer readers than its `stored` metadata
/// has, without a new generation. Does nothing unless the provider at `address` uses a team key.
pub(crate) fn check_team_readers(
    providers: &KeyProviders<'_>,
    address: &Address,
    command: &CommandLine,
    stored: &StoredMetadata,
) -> Result<()> {
    if !command.stores_data() {
        return Ok(());
    }
    branch::check_dropped_readers(providers, address, stored)
}

/// Fails if the key file behind `address` changed after `tofu` started. Call it when `tofu` reads its
/// own state, and no agent has seen its first request.
///
/// While `tofu` waited for the lock, a member may have been removed and the state rekeyed. This
/// process would decrypt it with the new generation, but `tofu` would write it with the old one.
pub(crate) fn check_key_file_unchanged(
    providers: &KeyProviders<'_>,
    address: &Address,
    command: &CommandLine,
) -> Result<()> {
    if !command.stores_data() {
        return Ok(());
    }
    let Some(address) = providers.blocks.team_behind(address) else {
        return Ok(());
    };
    let Some(tofu_age) = command.process.and_then(|process| process.age()) else {
        return Ok(());
    };

    let team = Team::load(providers, &address)?;
    if age_of_last_change(&team).is_none_or(|age| age >= tofu_age) {
        return Ok(());
    }

    let message = message!(
        "tofu would write with a key that may be outdated",
        cause = format!("{} changed after tofu started", team.block.name()),
        help = "run the command again"
    );
    Err(UnitError::DifferentInputs(message).into())
}

/// Uses the inode's time, which also reveals an older file that was moved into place. A time in the
/// future comes from a file server's clock, and says nothing.
fn age_of_last_change(team: &Team) -> Option<Duration> {
    let file = team.block.path.metadata().ok()?;
    let since_epoch = Duration::new(
        file.ctime().try_into().ok()?,
        file.ctime_nsec().try_into().ok()?,
    );
    (SystemTime::UNIX_EPOCH + since_epoch).elapsed().ok()
}
