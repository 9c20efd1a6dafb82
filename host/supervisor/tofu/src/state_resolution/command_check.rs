//! Refuses a `tofu` command that would write a state without that state's key.
//!
//! `tofu` requests one key per command, and does not say which state it encrypts with it. keyhost
//! gives it the key of the module, workspace and backend location that the command appears to work
//! on. `apply -state=../prod/terraform.tfstate` would write another module's state with that key,
//! and an option that keyhost does not know might do the same.
//!
//! A command can have two *readings*: OpenTofu 1.13 obeys `" -var-file=prod.tfvars"`, with its
//! leading space, while earlier versions take it for an operand. keyhost does not know the version,
//! so both readings must pass, and must lead to the same key.

use keyhost_config::Config;
use keyhost_config::method::Method;
use keyhost_config::paths::absolute;
use keyhost_config::target::TargetName;
use keyhost_keys::error::{Result, UnitError};

use super::caller::Caller;
use super::command_line::TWO_READINGS;
use super::lookup::Lookup;
use super::resolver::Unit;
use super::site::Site;
use super::state_paths::{StatePaths, Subject};

/// Checks that the caller's command writes only states that have the key of `unit`.
pub(crate) fn check_command(lookup: &Lookup, unit: &Unit, caller: &Caller) -> Result<()> {
    let config = &unit.loaded.config;
    let site = &unit.site;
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
    // A command such as `output` only decrypts, so a wrong key can do no damage.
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
        // All the module's states have one key, so it does not matter which one is written.
        return Ok(());
    };

    // An argument that keyhost does not understand could select another workspace or location.
    match command.why_unclear() {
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
    if command.only_reads_state() || command.flag("dry-run") == Some(true) {
        return Ok(());
    }
    // With a remote backend, only `tofu state` obeys these options.
    let is_state_command = command.words().first() == Some(&"state");
    if !is_state_command && !site.backend.is_local() {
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
        // With `-state-out`, other commands only read `-state`. They may also write the module's
        // own state, because they encrypt it as usual.
        let is_only_read = option == "state" && file("state-out").is_some();
        if !is_state_command && (is_only_read || Some(&path) == own.as_ref()) {
            continue;
        }

        let paths = StatePaths::read(lookup, std::slice::from_ref(&path));

        // `tofu state` leaves the files of `-state` and `-state-out` unencrypted. That is allowed
        // only for editing a copy that the user has already decrypted: `-state` must name the
        // input, and the file must not be the state of any module.
        let is_plaintext = is_state_command && matches!(option, "state" | "state-out");
        let edits_copy = || file("state").is_some() && !paths.is_state(&path);
        if is_plaintext && !edits_copy() && encrypts() {
            return Err(UnitError::PlaintextStateFile { option }.into());
        }

        // The file may be a state or backup of a module, workspace or location with another key.
        if let Some(mismatch) = paths.mismatch(&path, config, workspace)? {
            let subject = mismatch.subject.name();
            return Err(UnitError::OtherStateFile { subject, option }.into());
        }
    }
    Ok(())
}
