//! `keyhost team retire`.

use keyhost::team::{Cleanup, Retirement, TeamKey};
use keyhost::tofu::Migration;
use keyhost_secrets::message::message;

use super::editable::Editable;
use crate::cli::Global;
use crate::cli::team::TeamRetire;
use crate::error::UsageError;
use crate::{advice, files, modules, stderr};

pub(super) fn run(global: &Global, key: &TeamKey<'_>, command: &TeamRetire) -> anyhow::Result<()> {
    let (config, file) = (global.config_path(), files::shown(key.path()));
    let directories = match (&command.directories[..], global.named_config()) {
        ([], named) => vec![Retirement::repository(&config, named.is_none())],
        (directories, Some(_)) => directories.to_vec(),
        (_, None) => {
            let message = message!(
                "`retire` examines the whole repository, unless --config names the configuration",
                help = "leave out the directories"
            );
            return Err(UsageError::new(message).into());
        }
    };
    if command.directories.is_empty() && !Retirement::is_in_repository(&directories[0]) {
        stderr::note(&format!(
            "note: outside a Git repository, only the modules below {} are examined",
            files::shown(&directories[0])
        ));
    }
    let removed = key.forgeable_fallbacks()?;
    let is_edited = command.remove_fallbacks && !removed.is_empty();
    let edited = is_edited.then(|| Editable::read(&config)).transpose()?;
    let mut retirement = key.retire(is_edited.then_some(&config))?;
    let encryption = global.tofu_encryption()?;
    let mut inventory = modules::inventory(global, encryption, Migration::None)?;
    let entries = inventory.scan(&directories);
    modules::defer_interrupts()?;
    for directory in &directories {
        retirement.require_complete(directory);
    }
    for entry in entries {
        modules::note_skipped(&entry);
        let warning = retirement.examine(&mut inventory, entry);
        warning.iter().for_each(stderr::warning);
        modules::check_interrupt()?;
    }
    let states = modules::count(retirement.check()?);
    let empty = modules::and_empty(retirement.empty_locations());
    files::print(format!("{states} on the current generation{empty}\n"))?;
    let mut changed = Vec::new();
    if let Some(edited) = edited {
        let (cleanup, name) = (key.remove_fallbacks(&edited.text)?, files::shown(&config));
        edited.replace(&cleanup.text)?;
        files::print(advice::current().complete(&describe(&cleanup, &name)))?;
        changed.push(name);
    }
    let outcome = retirement.finish()?;
    changed.extend((!outcome.changes.is_empty()).then(|| file.clone()));
    files::print(match changed.is_empty() {
        true => format!("{file} accepts no earlier generation; nothing changed\n"),
        false => format!(
            "{}\nCommit {}.\n",
            super::changes(key, &outcome),
            changed.join(" and ")
        ),
    })
}

fn describe(cleanup: &Cleanup, config: &str) -> String {
    let mut text = format!("removed the fallbacks from {config}\n");
    if !cleanup.deleted.is_empty() {
        text += &format!(
            "removed {}, which old backups still need\n",
            cleanup.deleted.join(" and ")
        );
    }
    if cleanup.affects_remote_states {
        text += "a data source whose state has no team key now needs its own `remote_state_data_source` block\n";
    }
    for file in &cleanup.recipients_files {
        text += &format!("{file} no longer decides who can read: delete it\n");
    }
    for name in &cleanup.other_members {
        text += &format!(
            "{name} is a member, but not one of the old recipients; if that was a removal, run `keyhost team remove {name}`\n"
        );
    }
    text
}
