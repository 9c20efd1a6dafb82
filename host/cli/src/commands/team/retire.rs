//! `keyhost team retire`.

use keyhost::team::{Retirement, TeamKey};
use keyhost::tofu::Migration;

use super::setup::Editable;
use crate::cli::Global;
use crate::cli::team::TeamRetire;
use crate::error::UsageError;
use crate::{files, modules};

pub(super) fn run(global: &Global, key: &TeamKey<'_>, command: &TeamRetire) -> anyhow::Result<()> {
    let (config, file) = (global.config_path(), files::shown(key.path()));
    let directories = match (&command.directories[..], global.named_config()) {
        ([], _) => vec![Retirement::repository(&config)],
        (directories, Some(_)) => directories.to_vec(),
        (_, None) => {
            let message = "`retire` examines the whole repository, unless --config names the configuration\n\
                 help: leave out the directories";
            return Err(UsageError(message.to_owned()).into());
        }
    };
    let removed = key.forgeable_fallbacks()?;
    let is_edited = command.remove_fallbacks && !removed.is_empty();
    let edited = is_edited.then(|| Editable::read(&config)).transpose()?;
    let mut retirement = key.retire(is_edited.then_some(&config))?;
    let encryption = global.tofu_encryption()?;
    let (mut inventory, entries) =
        modules::scan(global, &directories, encryption, Migration::None)?;
    let check_interrupt = modules::defer_interrupts()?;
    for entry in entries {
        retirement.examine(&mut inventory, entry);
        check_interrupt()?;
    }
    let states = modules::count(retirement.check()?);
    files::print(format!("{states} on the current generation\n"))?;
    let mut changed = Vec::new();
    if let Some(edited) = edited {
        edited.replace(&key.without_fallbacks(&edited.text)?)?;
        changed.push(files::shown(&config));
        files::print(format!("removed the fallbacks from {}\n", changed[0]))?;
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
