//! Predicts what a `tofu` command writes, and to which backend.
//!
//! A wrong key does harm only when something is encrypted with it, so the agent's checks depend on
//! that. The subcommand alone does not tell, because there are three ways to write:
//!
//! - A command such as `apply` or `plan -out` stores data. See [`writes`].
//! - `tofu init` copies a local state to a new backend. That counts for [`writes`] too.
//! - Most backends create an empty state when a command merely opens a missing one. See
//!   [`creates_missing_state`].
//!
//! A [`Unit`] is one state: a module with its backend settings and a workspace.

use crate::state_resolution::backend::Backend;
use crate::state_resolution::caller::Caller;
use crate::state_resolution::command_line::CommandLine;
use crate::state_resolution::resolver::Unit;

pub(crate) fn writes(unit: &Unit, command: &CommandLine) -> bool {
    // OpenTofu's versions can parse one command line differently, and all readings must agree.
    let is_dry_run = command
        .readings()
        .iter()
        .all(|reading| reading.flag("dry-run") == Some(true));
    (command.stores_data() && !is_dry_run) || copies_local_state(unit, command)
}

/// The backend whose state can show whether the command has the right key. `None` if the command
/// neither encrypts nor plans to. Even `output` counts if opening a missing state would create it.
///
/// For an `init` that copies a state, this is the old backend, which still has that state.
pub(crate) fn written_backend(unit: &Unit, caller: &Caller) -> Option<Backend> {
    let site = &unit.site;
    let command = &caller.command;

    let may_import_state = match command.words()[..] {
        ["init", ..] => copies_local_state(unit, command) || is_backend_unknown(unit, caller),
        // `workspace new -state=FILE` fills the new workspace from that file.
        ["workspace", ..] => command.has("state"),
        _ => false,
    };
    if may_import_state || command.plans_or_writes() {
        return Some(state_file_backend(unit, command).unwrap_or_else(|| site.backend.clone()));
    }

    // Unlike `creates_missing_state`, this does not exempt the commands that open no state.
    let opened = backend_after_command(unit);
    opened
        .creates_on_opening(&unit.workspace)
        .then(|| opened.clone())
}

/// The backend that a running `tofu init` configures, or else the module's current one.
pub(crate) fn backend_after_command(unit: &Unit) -> &Backend {
    let site = &unit.site;
    site.next_backend.as_ref().unwrap_or(&site.backend)
}

/// Whether the command writes an empty state to `backend`, if the unit has none there.
pub(crate) fn creates_missing_state(unit: &Unit, caller: &Caller, backend: &Backend) -> bool {
    let command = &caller.command;
    let opens_state = match command.words()[..] {
        ["init", ..] if command.flag("backend") == Some(false) => false,
        ["init", ..] if is_backend_unknown(unit, caller) => return true,
        ["workspace", ..] => command.creates_workspace(),
        ["test", ..] | ["providers", "lock" | "mirror", ..] => false,
        _ => true,
    };
    opens_state && backend.creates_on_opening(&unit.workspace)
}

/// Whether the module has never been initialized, and keyhost cannot tell which backend `init` will
/// give it. A write cannot be ruled out then.
fn is_backend_unknown(unit: &Unit, caller: &Caller) -> bool {
    let site = &unit.site;
    site.next_backend.is_none() && Backend::saved(&site.working, &caller.data_directory()).is_none()
}

/// Whether the command is a `tofu init` that offers to copy a local state to a new backend. It
/// copies those of all workspaces, whichever is selected.
pub(crate) fn copies_local_state(unit: &Unit, command: &CommandLine) -> bool {
    let current = &unit.site.backend;
    let keeps_location = || backend_after_command(unit).covers(current);
    command.words().first() == Some(&"init")
        && !keeps_location()
        && !current.existing_local_states().is_empty()
}

/// The backend that `-state` or `-state-out` selects in place of a local one.
fn state_file_backend(unit: &Unit, command: &CommandLine) -> Option<Backend> {
    let site = &unit.site;
    let file = [command.values("state"), command.values("state-out")]
        .concat()
        .pop()?;
    if !site.backend.is_local() {
        return None;
    }

    // A local backend can name a file only for the default workspace, with `path`. For any other,
    // the file is given as `workspace_dir`. No state is found there, so none confirms the key.
    let is_default = unit.workspace == keyhost_config::workspace::DEFAULT;
    let name = if is_default { "path" } else { "workspace_dir" };
    let settings = [(name.to_owned(), file.into())];
    let settings = settings.into_iter().collect();
    Some(Backend::new("local", settings, &site.working))
}

#[cfg(test)]
mod tests {
    use super::Backend;

    /// The expected values follow each backend's `StateMgr` and `Workspaces` in OpenTofu's source.
    #[test]
    fn opening_creates_a_state_depending_on_the_backend_and_workspace() {
        for (kinds, expected) in [
            ("http local", [false, false]),
            ("consul cos oss pg s3", [false, true]),
            ("azurerm gcs kubernetes", [true, true]),
        ] {
            for kind in kinds.split(' ') {
                let backend = Backend::new(kind, Default::default(), "/".as_ref());
                let creates = ["default", "prod"].map(|name| backend.creates_on_opening(name));
                assert_eq!(creates, expected, "{kind}");
            }
        }
    }
}
