//! Refuses a command that would write another state than the one whose key it has.
//!
//! A command gets the key of the module, workspace and backend location that it appears to work on.
//! But it can write any path, as with `tofu apply -state=FILE` or `keyhost state encrypt -o FILE`.

use keyhost_keys::error::Result;

use super::KeyRequest;
use super::write::{StateFile, Write};
use crate::state_resolution::command_check;

pub(super) fn check_command(request: &KeyRequest<'_>) -> Result<()> {
    let run = request.run;
    command_check::check_command(&run.lookup, &run.unit, &run.caller)
}

pub(super) fn check_file(write: &Write<'_>, file: &StateFile<'_>) -> Result<()> {
    match file.paths.output {
        Some(output) => file.command.check_owner(write.providers.config(), output),
        None => Ok(()),
    }
}
