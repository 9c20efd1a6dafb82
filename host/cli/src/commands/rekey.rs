//! `keyhost rekey`: re-encrypts every state that it finds, in its backend.
//!
//! The library [does the work](RekeyCommand) for each state, several at a time. A failure does not stop
//! the others. [`report`] prints each result, and [`follow_up`] says what is left for the user to do.

mod follow_up;
mod report;

use keyhost_keys::migration::Migration;
use keyhost_secrets::message::{command, message};
use keyhost_secrets::shown_text::sanitize;
use keyhost_tofu::RekeyCommand;
use keyhost_tofu::findings::CheckingCommand;
use keyhost_tofu::inventory::{Inventory, in_workspace, list_together};
use keyhost_tofu::team_commands::unlocated_lines;

use super::init::check;
use crate::cli::{Global, Rekey};
use crate::error::{Result, bail};
use crate::{advice, error, modules};
use report::Report;

pub(crate) fn run(global: &Global, command: &Rekey) -> Result<()> {
    let global = &Global {
        allows_new_readers: command.allow_new_readers,
        ..global.changing(&command.passphrase)?
    };
    let rekey = RekeyCommand {
        is_dry_run: command.dry_run,
        allows_unlocked: command.allow_unlocked,
        covers_all_workspaces: command.workspace.is_none(),
        lock_timeout: command.modules.lock_timeout,
    };

    let mut inventory = inventory(global, command)?;
    let (entries, gaps) = modules::scan(
        global,
        &mut inventory,
        &command.modules,
        CheckingCommand::Rekey,
    )?;
    // If every state gets the configured key, one edit can add all their lines to the list of states.
    if !command.dry_run && command.migrate_to.is_none() && command.workspace.is_none() {
        list_together(&mut inventory, &entries);
    }

    let mut report = Report::new(command);
    let gaps = modules::visit(
        &command.modules,
        &mut inventory,
        (entries, gaps),
        |module, workspace| {
            let outcome = rekey.run(module, workspace)?;
            Ok((outcome, advice::current().for_state(module, workspace)))
        },
        |place, result| {
            report.add(place, result);
            Ok(())
        },
    )?;

    if let Some(name) = &command.workspace
        && report.is_empty()
    {
        bail!(message!(
            "found no workspace \"{}\"",
            sanitize(name),
            help = "run `{}` to list the states",
            command!("status")
        ));
    }

    // With `--allow-retired`, the command covers only the named modules, so other lines are expected.
    let unlocated = if global.allow_retired {
        Vec::new()
    } else {
        unlocated_lines(&inventory, report.may_have_state())
    };
    let errors = report.finish(unlocated, gaps.errors);
    error::fail_if_any(&errors)?;

    if command.dry_run || command.migrate_to.is_some() {
        return Ok(());
    }
    check::replace_outdated(global)
}

fn inventory<'a>(global: &'a Global, command: &Rekey) -> Result<Inventory<'a>> {
    let migration = match &command.migrate_to {
        Some(method) => Migration::To(method.clone()),
        None => command.modules.migration(),
    };
    let encryption = global.tofu_encryption()?;
    let inventory =
        modules::inventory_with_options(global, &command.modules, encryption, migration)?;

    Ok(match &command.workspace {
        Some(name) => in_workspace(inventory, name.clone()),
        None => inventory,
    })
}
