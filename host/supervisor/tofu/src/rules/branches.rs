//! Applies [rule 4](keyhost_team::branch) to `rekey` and `keyhost state`, to a `tofu` that encrypts
//! nothing, and to one whose checkout changes while it waits. For any other `tofu`, it finds the reason
//! that the [key check](super::key_check) weighs.
//!
//! `tofu` gets the key to write with when it starts, and reads the state later, once it has the
//! lock. That read is the last moment at which a command can fail without having changed anything.

use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime};

use keyhost_config::paths::shown;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_git::default_branch::Ask;
use keyhost_keys::error::{Result, failure};
use keyhost_keys::state::drift::access_changes;
use keyhost_secrets::message::message;
use keyhost_team::Team;
use keyhost_team::branch::{ModuleWrite, Outdated};

use super::key_check::proof::Proof;
use super::write::{RekeyedState, StateFile, Write};
use super::{KeyRequest, refuse};
use crate::agent::protocol::Role;
use crate::state_resolution::backend::is_file_encrypted;

/// This holds for a migration away from the configured key too. A rewrite may change the readers, so no
/// state saves the request.
pub(super) fn check_rekey(write: &Write<'_>, state: &RekeyedState<'_>) -> Result<()> {
    let teams = write.providers.teams();
    let configured = write.providers.writer_of(&TargetName::State);

    configured
        .and_then(|address| teams.outdated_key_file(&address, Ask::Server))
        .or_else(|| teams.nearer_file_on_default_branch(state.unit.site.source()))
        .map_or(Ok(()), refuse)
}

pub(super) fn check_file(write: &Write<'_>, file: &StateFile<'_>) -> Result<()> {
    let teams = write.providers.teams();
    if let Some(address) = write.new.provider()
        && let Some(outdated) = teams.outdated_key_file(address, Ask::Server)
    {
        return Err(failure(outdated));
    }

    file.module()
        .and_then(|module| teams.nearer_file_on_default_branch(module))
        .map_or(Ok(()), refuse)
}

/// Refuses to leave a state unencrypted if the default branch encrypts it.
pub(super) fn check_plaintext(request: &KeyRequest<'_>) -> Result<()> {
    let run = request.run;

    // An unencrypted state has no metadata, so only a local one can show that it is not new.
    let ask = || {
        let state = run.effects.backend.state_path(&run.unit.workspace);
        if state.is_some_and(|state| is_file_encrypted(&state) == Some(false)) {
            Ask::Clone
        } else {
            Ask::Server
        }
    };
    run.providers()
        .check_plaintext_against_default_branch(run.unit.site.source(), ask)
}

/// Why the checkout may not encrypt with the providers at `addresses`, if there is a reason. A write
/// that the stored state has [confirmed](super::confirmation) contacts no server.
pub(super) fn outdated_checkout(
    request: &KeyRequest<'_>,
    addresses: &[Address],
    is_confirmed: bool,
) -> Option<Outdated> {
    let run = request.run;
    let command = &run.caller.command;

    // keyhost cannot see what a saved plan does, but saving any other than a teardown was refused.
    let may_be_teardown = command.words() == ["destroy"]
        || command.flag("destroy") == Some(true)
        || (run.effects.applies.is_some() && is_confirmed);
    let write = ModuleWrite {
        module: run.unit.site.source(),
        addresses,
        may_be_teardown,
    };

    let ask = if is_confirmed {
        Ask::Clone
    } else {
        Ask::Server
    };
    run.providers().teams().outdated_checkout(write, ask)
}

/// Refuses a state that may have been rekeyed while `tofu` waited for its lock, because `tofu`
/// would write it with the key from before. The sign is a local file that has changed in between.
pub(super) fn check_waiting(request: &KeyRequest<'_>) -> Result<()> {
    if !request.run.effects.stores_data() {
        return Ok(());
    }

    // The agent keeps the configuration of a command's first call, but not of a committed block.
    if request.is_served() && request.block_provider().is_none() {
        check_kept_configuration(request)
    } else {
        check_key_file_age(request)
    }
}

/// This request has loaded the key file anew, so it would decrypt the state with a new generation.
fn check_key_file_age(request: &KeyRequest<'_>) -> Result<()> {
    let providers = request.run.providers();
    let Some((_, writer)) = request.read_state() else {
        return Ok(());
    };
    let Some(address) = providers.teams().team_behind(&writer) else {
        return Ok(());
    };
    let process = request.run.caller.command.process;
    let Some(tofu_age) = process.and_then(|process| process.age()) else {
        return Ok(());
    };

    let team = providers.teams().load(&address)?;
    if age_of_last_change(&team).is_none_or(|age| age >= tofu_age) {
        return Ok(());
    }
    refuse(message!(
        "tofu would write with a key that may be outdated",
        cause = format!("{} changed after tofu started", team.block.name()),
        help = "run the command again"
    ))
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

fn check_kept_configuration(request: &KeyRequest<'_>) -> Result<()> {
    let KeyRequest { run, call, .. } = *request;
    let unit = &run.unit;
    let stored = request.stored.filter(|stored| !stored.is_empty());
    // A key provider gets metadata when `tofu` reads. The method `Decrypt` gets only ciphertext.
    let reads_state = call.target == TargetName::State
        && (stored.is_some() || matches!(call.role, Role::Decrypt));
    if !reads_state {
        return Ok(());
    }

    // `is_stale` covers data files such as a list of recipients, and `has_changed` all others.
    let config = &unit.loaded.config;
    if !config.is_stale() && !config.context().has_changed() {
        return Ok(());
    }

    // The change is harmless if the state's metadata confirms the key that `tofu` writes with. If
    // that key then fails to decrypt the state, `tofu` calls a fallback, which is refused below.
    if matches!(call.role, Role::Write { .. } | Role::Copy)
        && let Some(stored) = stored
        && let Some(address) = run.providers().writer_of(&TargetName::State)
    {
        let changes = access_changes(stored, &run.session.prepare_key(&address)?);
        if Proof::for_write(run.providers(), &changes) == Proof::Confirms {
            return Ok(());
        }
    }

    refuse(message!(
        "tofu would write the state{} with a key that may be outdated",
        unit.module_suffix(),
        cause = format!(
            "{} or a file that it uses changed after tofu started",
            shown(&unit.loaded.path)
        ),
        help = "run the command again"
    ))
}
