//! Checks the location in which a `tofu` command is about to store data.
//!
//! - A local state needs its lock. Without it, `tofu` decrypts the state again before it saves, and
//!   silently drops its changes if that fails, as it does after a `rekey` or without the agent.
//! - A Terragrunt unit needs its source. `tofu` refuses to apply in a directory without module files,
//!   but it takes the guard or a `backend.tf` for the module, and would destroy every resource.
//! - With a team key, the location must be in the key file's [list](StateList). keyhost adds the
//!   line, except in an automated run, which nobody would commit.

use std::path::Path;

use keyhost_config::terragrunt;
use keyhost_secrets::message::{Explain, Message, command, message};

use super::writes::writes;
use crate::error::{Result, UnitError};
use crate::keys::key_provider::KeyProviders;
use crate::keys::team::file_of_states;
use crate::opentofu::agent::Agent;
use crate::opentofu::state_resolution::backend::Backend;
use crate::opentofu::state_resolution::caller::Caller;
use crate::opentofu::state_resolution::command_line::CommandLine;
use crate::opentofu::state_resolution::download::Download;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::resolver::Unit;
use crate::opentofu::state_resolution::state_list::{
    Conflicts, Destination, Record, StateList, refused,
};
use crate::opentofu::state_resolution::tree::Listing;
use crate::opentofu::state_resolution::unreadable::Unreadable;
use crate::paths::{absolute, module_name, shown};

/// Whether the command can fail [`check_access`] or [`list_location`], whatever its backend.
pub(super) fn needs_check(providers: &KeyProviders<'_>, caller: &Caller) -> bool {
    let command = &caller.command;
    let may_store = match command.words()[..] {
        [] => false,
        ["init", ..] => true,
        _ => command.stores_data(),
    };
    let has_list =
        || file_of_states(providers).is_some_and(|file| StateList::path_of(&file).exists());
    may_store
        && (command.writes_without_lock()
            || command.words().len() > 1
            || lacks_source(caller.directory(), command)
            || has_list())
}

/// Whether the command would apply a Terragrunt unit's own directory, which lacks the module's files.
fn lacks_source(directory: &Path, command: &CommandLine) -> bool {
    let has_source =
        || Download::containing(directory).is_none() && terragrunt::has_source(directory);
    matches!(command.words()[..], ["apply" | "plan"])
        && command.flag("destroy") != Some(true)
        && Listing::read(directory)
            .is_ok_and(|listing| listing.is_unit() && (!listing.is_module() || has_source()))
}

/// Refuses a write without the lock of a local state or the source of a unit, and a saved plan that keyhost cannot read.
pub(super) fn check_access(unit: &Unit, command: &CommandLine) -> Result<()> {
    let site = &unit.site;
    if site.backend.is_local() && writes(unit, command) && command.writes_without_lock() {
        return Err(UnitError::UnlockedWrite.into());
    }
    if writes(unit, command) && lacks_source(&site.working, command) {
        return Err(UnitError::MissingSource.into());
    }

    // The plan's metadata says which location and key it is for.
    if let ["apply", .., plan] = command.words()[..]
        && let Some(plan) = Unreadable::at(site.working.join(plan))
    {
        return Err(UnitError::DifferentInputs(message!("{plan}")).into());
    }
    Ok(())
}

/// Adds the location to the list, or refuses the command. `theirs` is the environment of `tofu`.
pub(super) fn list_location(
    agent: &Agent,
    unit: &Unit,
    caller: &Caller,
    theirs: &Environment,
) -> Result<()> {
    if !writes(unit, &caller.command) {
        return Ok(());
    }
    let Some(key_file) = file_of_states(agent.session(&unit.loaded).providers()) else {
        return Ok(());
    };
    let Some(list) = agent.lists.read(&key_file)? else {
        return Ok(());
    };

    let mut destination = Destination::new(&unit.site, theirs);
    if list.exempts(&destination) {
        return Ok(());
    }
    destination.backend = match written_backend(unit, caller) {
        Written::Backend(backend) => *backend,
        Written::Nothing => return Ok(()),
        Written::Unknown => return Err(refused(unknown_location(&list, &destination))),
    };
    if list.has(&destination) {
        return Ok(());
    }

    if theirs.is_automated() {
        let cause = message!("this is an automated run, so nobody would commit a new line");
        return Err(refused(unlisted(&list, &destination, &cause)));
    }
    StateList::edit(&key_file, Conflicts::Refuse, |list| list.add(&destination))
        .map_err(|error| refused(unlisted(&list, &destination, &error.explain())))?;
    agent.announce_changed_list(list.path.clone());
    Ok(())
}

enum Written {
    Backend(Box<Backend>),
    /// `tofu` will fail, or writes only a plaintext file that `command_check` has allowed.
    Nothing,
    Unknown,
}

fn written_backend(unit: &Unit, caller: &Caller) -> Written {
    let site = &unit.site;
    let command = &caller.command;
    let file = [command.values("state"), command.values("state-out")]
        .concat()
        .pop()
        .filter(|file| !file.is_empty())
        .map(|file| absolute(&site.working, file));

    let backend = match (&command.words()[..], file) {
        // `-reconfigure` ignores the saved backend, and copies only the states beside the module.
        (["init", ..], _)
            if command.flag("reconfigure") == Some(true)
                && Backend::implicit(&site.working)
                    .existing_local_states()
                    .is_empty() =>
        {
            return Written::Nothing;
        }
        (["init", ..], _) => match &site.next_backend {
            Some(next) => next.clone(),
            None => return Written::Unknown,
        },
        _ if site.needs_init(caller) => return Written::Nothing,
        (["state", ..], Some(_)) => return Written::Nothing,
        // `workspace new -state=FILE` only reads that file.
        (["workspace", ..], _) | (_, None) => site.backend.clone(),
        (_, Some(file)) => match site.backend.state_path(&unit.workspace) {
            Some(own) if own != file => site.backend.clone().with_state_file(&file),
            _ => site.backend.clone(),
        },
    };
    Written::Backend(Box::new(backend))
}

fn unlisted(list: &StateList, destination: &Destination, cause: &Message) -> Message {
    message!(
        "{} does not list this location of {}",
        shown(&list.path),
        module_name(&destination.source),
        cause = cause,
        help = "run `{}` in a module that is initialized for it, or add this line, and commit the list:\n  {}",
        command!("init"),
        list.record(destination)
    )
}

fn unknown_location(list: &StateList, destination: &Destination) -> Message {
    let wildcard = Record {
        digest: None,
        ..list.record(destination)
    };
    message!(
        "keyhost cannot list the location to which `tofu init` would copy the state",
        cause = "it cannot evaluate the new backend settings",
        help = "until the state has moved, add this line to {}:\n  {wildcard}",
        shown(&list.path)
    )
}
