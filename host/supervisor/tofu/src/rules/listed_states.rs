//! Applies [rule 5](StateList) to the location in which a command is about to store data.
//!
//! With a team key, the location must be in the key file's list. keyhost adds the line, except in an
//! automated run, which nobody would commit.

use keyhost_config::paths::{module_name, shown};
use keyhost_keys::error::Result;
use keyhost_secrets::message::{Explain, Message, command, message};

use super::KeyRequest;
use super::write::{RekeyedState, Write};
use crate::agent::run::Run;
use crate::state_resolution::backend::Backend;
use crate::state_resolution::effects::StateWrite;
use crate::state_resolution::state_list::{Conflicts, Destination, StateList, refused};

/// Adds the location to the list, or refuses the command.
pub(super) fn list_location(request: &KeyRequest<'_>) -> Result<()> {
    let KeyRequest { agent, run, .. } = *request;
    if !run.effects.stores_data() {
        return Ok(());
    }
    let Some(key_file) = run.providers().teams().key_file_of_states() else {
        return Ok(());
    };
    let Some(list) = agent.lists.read(&key_file)? else {
        return Ok(());
    };

    let theirs = request.environment();
    let mut destination = Destination::new(&run.unit.site, theirs);
    if list.exempts(&destination) || stores_nothing(run) {
        return Ok(());
    }
    destination.backend = match run.effects.state {
        Some(StateWrite::Copy | StateWrite::Configure) => {
            let next = run.unit.site.next_backend.clone();
            next.ok_or_else(|| refused(unknown_location(&list, &destination)))?
        }
        _ => run.effects.backend.clone(),
    };
    if list.covers(&destination) {
        return Ok(());
    }

    if theirs.is_automated() {
        let cause = message!("this is an automated run, so nobody would commit a new line");
        return Err(refused(unlisted(&list, &destination, &cause)));
    }
    StateList::edit(&key_file, Conflicts::Refuse, |list| {
        list.add([&destination])
    })
    .map_err(|error| refused(unlisted(&list, &destination, &error.explain())))?;
    agent.announce_changed_list(list.path.clone());
    Ok(())
}

/// Adds a location in which `rekey` has found a state, even in an automated run. The same edit adds
/// the lines that the command's [local states](crate::inventory::list_together) lack.
pub(super) fn list_rekeyed(write: &Write<'_>, state: &RekeyedState<'_>) -> Result<()> {
    let key_file = write.providers.teams().key_file_of_states();
    let (Some(_), Some(key_file)) = (write.new.provider(), key_file) else {
        return Ok(());
    };
    let runner = &state.module.runner;
    let Some(list) = runner.agent().lists.read(&key_file)? else {
        return Ok(());
    };

    let destination = state.module.destination();
    if list.lacks(&destination) {
        let others = runner.listed_together.get(&key_file);
        StateList::edit(&key_file, Conflicts::Refuse, |list| {
            list.add(others.into_iter().flatten().chain([&destination]))
        })?;
        runner
            .agent()
            .changed_lists
            .lock()
            .insert(list.path.clone());
    }
    Ok(())
}

/// Whether the command leaves no encrypted state in any location, although it is one that writes.
fn stores_nothing(run: &Run) -> bool {
    let site = &run.unit.site;
    let command = &run.caller.command;
    let names_file = |option| command.values(option).iter().any(|file| !file.is_empty());

    match command.words()[..] {
        // `-reconfigure` ignores the saved backend, and copies only the states beside the module.
        ["init", ..] => {
            command.flag("reconfigure") == Some(true)
                && Backend::implicit(&site.working)
                    .existing_local_states()
                    .is_empty()
        }
        // The file is an unencrypted copy, which `command_check` has allowed.
        ["state", ..] if names_file("state") || names_file("state-out") => true,
        _ => site.needs_init(&run.caller),
    }
}

fn unlisted(list: &StateList, destination: &Destination, cause: &Message) -> Message {
    message!(
        "{} does not list this location of {}",
        shown(&list.path),
        module_name(&destination.source),
        cause = cause,
        help = "run `{}` in the module after initializing it with this location's backend settings, or add this line yourself; then commit the list:\n  {}",
        command!("init"),
        list.record(destination),
        help = "if nobody can list the module's locations, as with one for each pull request, add `{}` instead",
        list.wildcard(destination)
    )
}

fn unknown_location(list: &StateList, destination: &Destination) -> Message {
    let wildcard = list.wildcard(destination);
    message!(
        "keyhost cannot list the location to which `tofu init` would copy the state",
        cause = "it cannot evaluate the new backend settings",
        help = "until the state has moved, add this line to {}:\n  {wildcard}",
        shown(&list.path)
    )
}
