//! Refuses a `tofu` command whose state keyhost cannot identify, if the key depends on that.

use keyhost_config::Config;

use super::backend::absolute;
use super::caller::Caller;
use super::error::UnitError;
use super::site::Site;
use crate::error::Result;

/// `tofu` requests one key per command, and does not say which state it encrypts with it. If the
/// key depends on the workspace or the backend location, the command therefore has to be known to
/// write only the state that `site` and `caller` describe.
pub(crate) fn check_command(config: &Config, site: &Site, caller: &Caller) -> Result<()> {
    let command = &caller.command;
    let subject = match config.depends_on_workspace() {
        _ if command.only_prints_state() => return Ok(()),
        true if site.may_copy_other_workspaces(caller) => {
            return Err(UnitError::WorkspaceMigration.into());
        }
        true => "workspace",
        false if config.depends_on_location() => "backend location",
        false => return Ok(()),
    };
    if let Some(cause) = command.doubt() {
        return Err(UnitError::UnclearCommand { subject, cause }.into());
    }
    match other_file_option(site, caller) {
        Some(option) => Err(UnitError::OtherStateFile { subject, option }.into()),
        None => Ok(()),
    }
}

/// The option with which the command writes another file than the site's own local state.
fn other_file_option(site: &Site, caller: &Caller) -> Option<&'static str> {
    let command = &caller.command;
    // With another backend, such a file is only a working copy, and no configured state.
    if command.only_reads_state() || !site.backend.is_local() {
        return None;
    }
    let own = site.backend.state_path(caller.workspace());
    ["state", "state-out"].into_iter().find(|option| {
        let path = command.values(option).pop();
        path.is_some_and(|path| Some(absolute(&site.working, &path)) != own)
    })
}
