//! Refuses a `tofu` command that would write a state without that state's key.

use keyhost_config::Config;
use keyhost_config::method::Method;
use keyhost_config::target::TargetName;

use super::caller::Caller;
use super::command_line::TWO_READINGS;
use super::lookup::Lookup;
use super::site::Site;
use super::state_paths::{StatePaths, Subject};
use crate::error::{Result, UnitError};
use crate::paths::absolute;

/// `tofu` requests one key per command, and does not say which state it encrypts with it. If the
/// key depends on the workspace or the backend location, the command therefore has to be known to
/// write only the state that `site` and `caller` describe, whichever version of `tofu` reads it.
pub(crate) fn check_command(
    lookup: &Lookup,
    config: &Config,
    site: &Site,
    caller: &Caller,
) -> Result<()> {
    check_reading(lookup, config, site, caller)?;

    let Some(command) = caller.command.other_reading() else {
        return Ok(());
    };
    let other = caller.clone().running(command);
    let other_site = Site::of(lookup, &other)?;
    check_reading(lookup, config, &other_site, &other)?;

    let has_same_workspace = site.workspace(caller) == other_site.workspace(&other);
    let subject = if config.depends_on_workspace() && !has_same_workspace {
        Subject::Workspace.name()
    } else if config.depends_on_location() && site.variables != other_site.variables {
        Subject::Location.name()
    } else {
        return Ok(());
    };
    let cause = TWO_READINGS.to_owned();
    Err(UnitError::UnclearCommand { subject, cause }.into())
}

/// The part of [`check_command`] for one reading of the command.
fn check_reading(lookup: &Lookup, config: &Config, site: &Site, caller: &Caller) -> Result<()> {
    check_written_files(lookup, config, site, caller)?;

    let command = &caller.command;
    if command.only_prints_state() {
        return Ok(());
    }

    let subject = if config.depends_on_workspace() {
        if site.may_copy_other_workspaces(caller) {
            return Err(UnitError::WorkspaceMigration.into());
        }
        Subject::Workspace.name()
    } else if config.depends_on_location() {
        Subject::Location.name()
    } else {
        return Ok(());
    };

    match command.doubt() {
        Some(cause) => Err(UnitError::UnclearCommand { subject, cause }.into()),
        None => Ok(()),
    }
}

/// Checks the files that options such as `-state-out` make the command write.
fn check_written_files(
    lookup: &Lookup,
    config: &Config,
    site: &Site,
    caller: &Caller,
) -> Result<()> {
    let command = &caller.command;
    // `tofu state` never encrypts such a file. Other commands ignore it with a remote backend.
    let is_plain = command.words().first() == Some(&"state");
    // OpenTofu 1.12 writes a new workspace's state to the file that it was meant to copy.
    let creates_workspace = matches!(command.words()[..], ["workspace", "new", ..]);
    let writes =
        creates_workspace || !command.only_reads_state() && command.flag("dry-run") != Some(true);
    if !writes || !(is_plain || site.backend.is_local()) {
        return Ok(());
    }

    let file = |option| {
        let path = command
            .values(option)
            .pop()
            .filter(|path| !matches!(path.as_str(), "" | "-"))?;
        Some(absolute(&site.working, path))
    };
    let encrypts = || {
        config
            .target(&TargetName::State)
            .is_ok_and(|target| !matches!(target.methods[0].method, Method::Unencrypted))
    };

    let workspace = site.workspace(caller);
    let own = site.backend.state_path(workspace);
    for option in ["state", "state-out", "backup", "backup-out"] {
        let Some(path) = file(option) else {
            continue;
        };
        let is_only_read = option == "state" && file("state-out").is_some();
        if !is_plain && (is_only_read || Some(&path) == own.as_ref()) {
            continue;
        }

        let paths = StatePaths::read(lookup, std::slice::from_ref(&path));
        // With `-state`, the input is a copy that the user has already decrypted.
        let exposes = || file("state").is_none() || paths.is_state(&path);
        if is_plain && option.starts_with("state") && exposes() && encrypts() {
            return Err(UnitError::PlaintextStateFile { option }.into());
        }
        if let Some(mismatch) = paths.mismatch(&path, config, workspace)? {
            let subject = mismatch.subject.name();
            return Err(UnitError::OtherStateFile { subject, option }.into());
        }
    }
    Ok(())
}
