//! **Rule 7: keyhost stops before a loss that it can foresee.**
//!
//! [`only_copy`](super::only_copy), [`uncommitted`](super::uncommitted), the hard links of [`keyhost_states::file`], and the odd passphrases and
//! unresolved references of the host's `checks` apply the rule elsewhere.

use keyhost_config::origin::is_shared_file;
use keyhost_config::paths::shown;
use keyhost_config::target::TargetName;
use keyhost_config::terragrunt;
use keyhost_keys::error::{Result, UnitError, failure};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_secrets::message::{Rule, advice, command, message};

use super::key_check::proof::{self, OtherKey};
use super::write::{New, StateFile, Write};
use super::{KeyRequest, refuse};
use crate::agent::run::Run;
use crate::state_resolution::backend::{Backend, UNSAVED_STATE_FILE, describe_truncated};
use crate::state_resolution::download::Download;
use crate::state_resolution::effects::StateWrite;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::tree::Listing;

/// Refuses a write with `-lock=false` that could lose something.
pub(super) fn check_lock(request: &KeyRequest<'_>) -> Result<()> {
    let Run { unit, effects, .. } = request.run;
    let is_unlocked = effects.state.is_some() && request.run.caller.command.writes_without_lock();
    if !is_unlocked {
        return Ok(());
    }

    // Without the lock, `tofu` decrypts a local state again before it saves, and silently drops its
    // changes if that fails, as it does after a `rekey` or without the agent.
    if effects.backend.is_local() {
        return Err(UnitError::UnlockedWrite.into());
    }

    let backend = unit.site.backend_after_command();
    let has_members = has_members(request.run.providers());
    if !may_undo_removal(backend, request.environment(), has_members) {
        return Ok(());
    }
    refuse(message!(
        "with -lock=false, tofu could give the state back to someone who is removed while it runs",
        help = "remove -lock=false"
    ))
}

/// Only the lock makes `rekey` wait for a write that still has the earlier readers. In a backend
/// without locks, `rekey` asks the user to rule out such a write.
fn may_undo_removal(backend: &Backend, environment: &Environment, has_members: bool) -> bool {
    has_members && backend.missing_lock_setting(environment).is_none()
}

/// Whether the state's key has members or recipients, of whom one could be removed.
fn has_members(providers: &KeyProviders<'_>) -> bool {
    let writer = providers.writer_of(&TargetName::State);
    writer
        .iter()
        .flat_map(|address| providers.config().providers_behind(address))
        .any(|block| block.kind() == "age" || providers.teams().is_team(&block))
}

/// Refuses `workspace new -state=FILE` with the local backend. Since OpenTofu 1.12, that command
/// overwrites the file, leaves the workspace empty, and succeeds.
pub(super) fn check_filled_workspace(request: &KeyRequest<'_>) -> Result<()> {
    let Run {
        caller, effects, ..
    } = request.run;
    let fills_workspace =
        effects.state.is_some() && caller.command.words().starts_with(&["workspace", "new"]);
    if fills_workspace && effects.backend.is_local() {
        return Err(UnitError::LocalWorkspaceFromFile.into());
    }
    Ok(())
}

/// Refuses to apply a Terragrunt unit's own directory, which lacks the module's files. `tofu` takes
/// the guard or a `backend.tf` for the module, and would destroy every resource.
pub(super) fn check_source(request: &KeyRequest<'_>) -> Result<()> {
    let command = &request.run.caller.command;
    let builds_module = request.run.effects.stores_data()
        && matches!(command.words()[..], ["apply" | "plan"])
        && command.flag("destroy") != Some(true);
    if !builds_module {
        return Ok(());
    }

    let directory = &request.run.unit.site.working;
    let has_source =
        || Download::containing(directory).is_none() && terragrunt::has_source(directory);
    let lacks_source = Listing::read(directory)
        .is_ok_and(|listing| listing.is_unit() && (!listing.is_module() || has_source()));
    if lacks_source {
        return Err(UnitError::MissingSource.into());
    }
    Ok(())
}

/// Refuses to build on a state while the module has one that `tofu` could not save. The write would
/// miss that file's resources, and pushing the file afterwards would silently undo the write.
pub(super) fn check_unsaved_state(request: &KeyRequest<'_>) -> Result<()> {
    if !uses_stored_state(request.run.effects.state) {
        return Ok(());
    }

    // A full disk leaves the file empty.
    let file = request.run.unit.site.working.join(UNSAVED_STATE_FILE);
    if !file.metadata().is_ok_and(|file| file.len() > 0) {
        return Ok(());
    }
    refuse(message!(
        "refusing to write the state, because {} may be newer",
        shown(&file),
        cause = "tofu leaves that file if it cannot save a state",
        help = "compare the copies with `{}`, push that file to its own workspace if it is the newest, and then delete it; see docs/states/recovery.md#choosing-a-copy",
        command!("state inspect")
    ))
}

fn uses_stored_state(write: Option<StateWrite>) -> bool {
    matches!(write, Some(StateWrite::Update | StateWrite::Copy))
}

/// Refuses to build on a local state that a crash has emptied. `tofu` would create every resource
/// again, and its next write would replace the backup.
pub(super) fn check_truncated_state(request: &KeyRequest<'_>) -> Result<()> {
    let Run {
        unit,
        caller,
        effects,
        ..
    } = request.run;
    if effects.state != Some(StateWrite::Update) {
        return Ok(());
    }

    let state = effects.backend.state_path(&unit.workspace);
    match state.and_then(|path| describe_truncated(&path)) {
        // `tofu` also leaves such a file when it moves the state to the module's new backend.
        Some(message) if !unit.site.needs_init(caller) => refuse(message),
        _ => Ok(()),
    }
}

/// Refuses to encrypt `.terraform/terraform.tfstate`, which a pattern such as `**/*.tfstate` matches
/// too. `tofu` could then no longer find the module's backend.
pub(super) fn check_backend_settings(write: &Write<'_>, file: &StateFile<'_>) -> Result<()> {
    let directory = file.paths.input.parent();
    let is_settings = directory.is_some_and(|directory| directory.ends_with(".terraform"));
    if !is_settings || matches!(write.new, New::Plaintext) {
        return Ok(());
    }
    Err(failure(message!(
        "the file holds tofu's backend settings, not a state",
        help = "leave out the files in .terraform",
        under = Rule::Losses
    )))
}

/// Refuses to move a state to a [passphrase that may have a typo][1]. `tofu` would encrypt the
/// backup with it too, and nothing can ask the user while `tofu` runs.
///
/// [1]: keyhost_keys::key_provider::new_passphrase
pub(super) fn check_new_passphrase(request: &KeyRequest<'_>) -> Result<()> {
    let KeyRequest { run, call, .. } = *request;
    if run.effects.state.is_none() || call.is_rekey {
        return Ok(());
    }
    let providers = run.providers();
    let Some(address) = providers.writer_of(&TargetName::State) else {
        return Ok(());
    };

    // Usually only the new key could decrypt the state, so a typo makes `tofu` fail.
    let decision = providers.usual_decision(&TargetName::State)?;
    let accepts_plaintext = call.plaintext.states || decision.accepts_plaintext();
    let may_move = accepts_plaintext || call.accepts_other_key || decision.readers.len() > 1;
    if !may_move || !providers.has_unconfirmed_passphrase(&address) {
        return Ok(());
    }

    let advise = |workspace: &String| match proof::other_key(request, workspace)? {
        OtherKey::Unencrypted if accepts_plaintext => Some(advice!(
            "first run `{}`",
            command!("rekey --migrate-from unencrypted")
        )),
        OtherKey::Fallback(method) if !providers.shares_passphrases(&address, &method) => {
            Some(advice!("first run `{}`", command!("rekey")))
        }
        OtherKey::Unknown if call.accepts_other_key => Some(advice!(
            "check the passphrase, and first run `{}`",
            command!("rekey")
        )),
        _ => None,
    };
    let Some(rekey) = workspaces_without_copy(run).iter().find_map(advise) else {
        return Ok(());
    };

    let refusal = message!(
        "refusing to move the state to a passphrase that may have a typo",
        cause = format!(
            "the state does not have the key of {address} yet, and no file or command keeps its passphrase"
        )
    );
    let mut refusal = refusal.help(rekey);
    if run.effects.state == Some(StateWrite::Copy) {
        refusal = refusal.help("if `rekey` cannot tell where the new backend is, leave out the `backend` block until it has run");
    }
    refuse(refusal.help(
        "if tofu itself must write the state, give the passphrase's variable a `file` or `command` instead",
    ))
}

/// The workspaces whose states the command would leave with only its own key, without a copy that
/// is readable as before.
fn workspaces_without_copy(run: &Run) -> Vec<String> {
    let Run {
        unit,
        caller,
        effects,
        ..
    } = run;
    let command = &caller.command;
    let working = &unit.site.working;

    // `tofu` pushes only plaintext, so a file remains readable. Standard input or a pipe does not.
    let pushes_file = || match command.words()[..] {
        ["state", "push", .., file] => file != "-" && is_shared_file(&working.join(file)),
        _ => false,
    };
    // When a module gets its first backend, `tofu` empties the local states of all workspaces, and
    // encrypts their backups. It leaves the states of an earlier backend as they are.
    let empties_source = || {
        let is_first = Backend::saved(working, &caller.data_directory()).is_none()
            || command.flag("reconfigure") == Some(true);
        is_first && effects.backend.is_local()
    };

    match effects.state {
        Some(StateWrite::Update) => vec![unit.workspace.clone()],
        Some(StateWrite::Push) if !pushes_file() => vec![unit.workspace.clone()],
        Some(StateWrite::Copy) if empties_source() => effects.backend.local_workspaces(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::{Environment, may_undo_removal, uses_stored_state};
    use crate::state_resolution::effects::tests::{backend, effects};

    #[test]
    fn a_remote_write_needs_the_lock_if_the_backend_has_one_and_the_key_has_members() {
        for (kind, settings, has_members, expected) in [
            ("gcs", "", true, true),
            ("gcs", "", false, false),
            ("s3", "use_lockfile=true", true, true),
            ("s3", "", true, false),
            ("http", "lock_address=a unlock_address=a", true, true),
            ("http", "", true, false),
            ("consul", "lock=false", true, false),
        ] {
            let backend = backend(kind, settings);
            let needs_lock = may_undo_removal(&backend, &Environment::default(), has_members);
            assert_eq!(needs_lock, expected, "{kind} {settings}");
        }
    }

    #[test]
    fn an_unsaved_state_stops_no_command_that_recovers_it() {
        for (kind, line, is_stopped) in [
            ("s3", "apply", true),
            ("s3", "state rm a.b", true),
            ("s3", "init -migrate-state", true),
            ("http", "init -migrate-state", false),
            ("s3", "init", false),
            ("s3", "force-unlock 1", false),
            ("s3", "plan -out=saved", false),
            ("s3", "state push -", false),
        ] {
            let write = effects(kind, line).state;
            assert_eq!(uses_stored_state(write), is_stopped, "{kind}: {line}");
        }
    }
}
