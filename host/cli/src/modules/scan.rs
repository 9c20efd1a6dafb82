//! Scans the directories on the command line, and reports what the scan leaves out.

use std::path::{Path, PathBuf};

use keyhost::inventory::{Entry, Gap, Inventory, Skipped, Verdict};
use keyhost::tofu::{Encryption, Migration};
use keyhost_secrets::message::message;

use crate::cli::{Global, Modules};
use crate::error::UsageError;
use crate::{files, stderr};

/// Creates the inventory of a command.
pub(crate) fn inventory(
    global: &Global,
    encryption: Encryption,
    migration: Migration,
) -> anyhow::Result<Inventory<'_>> {
    if files::is_standard_stream(&global.config_path()) {
        return Err(UsageError::new("tofu needs the configuration in a file".to_owned()).into());
    }
    let (mut inputs, keeps_environment) = (global.inputs()?, migration.uses_module_method());
    if keeps_environment {
        // An inherited `TF_ENCRYPTION` defines the method to migrate from or to, so it must not
        // override keyhost's own configuration.
        inputs.encryption = None;
    }
    Ok(Inventory::new(
        encryption,
        migration,
        inputs,
        move |directory, inputs| {
            let options = global.agent_options_with(directory, inputs)?;
            Ok(options
                .shares_environment(keeps_environment)
                .uses_enclosing_agent(global.can_use_enclosing_agent()))
        },
    ))
}

/// Reports a skipped entry, and returns whether it is one.
pub(crate) fn note_skipped(entry: &Entry) -> bool {
    let Verdict::Skipped(reason) = &entry.verdict else {
        return false;
    };
    // The user asked to leave out other keys, and a gap has its own message.
    if *reason != Skipped::OtherKey && entry.gaps.is_empty() {
        let directory = files::shown(&entry.directory);
        stderr::note(&format!("{directory}: skipped ({reason})"));
    }
    true
}

/// The gaps of a command's scan. Each has been reported.
#[must_use]
pub(crate) struct Gaps {
    purpose: Purpose,
    pub(crate) errors: Vec<anyhow::Error>,
}

impl Gaps {
    pub(super) fn report(&mut self, gap: Gap) {
        let is_error = match self.purpose {
            Purpose::Show => false,
            Purpose::Check | Purpose::Rewrite => gap.is_mistake(),
            Purpose::Prove => true,
        };
        if !is_error {
            return stderr::warning(&gap);
        }
        let error = gap.into();
        stderr::error(&error);
        self.errors.push(error);
    }
}

/// What a command does with the states, which decides how strict its scan is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Show,
    Check,
    /// Shows that someone has no access to any state.
    Prove,
    Rewrite,
}

/// Finds the locations that `arguments` select, and reports the gaps and what is skipped.
pub(super) fn scan(
    global: &Global,
    inventory: &mut Inventory<'_>,
    arguments: &Modules,
    purpose: Purpose,
) -> anyhow::Result<(Vec<Entry>, Gaps)> {
    let mut entries = inventory.scan(&arguments.directories);
    let mut gaps = Gaps {
        purpose,
        errors: Vec::new(),
    };
    if purpose == Purpose::Rewrite && global.allow_retired {
        keep_named(&mut entries, &arguments.directories)?;
    }
    entries.retain_mut(|entry| {
        let is_skipped = note_skipped(entry);
        entry.gaps.drain(..).for_each(|gap| gaps.report(gap));
        !is_skipped
    });
    Ok((entries, gaps))
}

/// A former member can forge a retired state, so `rekey` adopts only those of modules that the user
/// has named, and thereby reviewed.
fn keep_named(entries: &mut Vec<Entry>, directories: &[PathBuf]) -> anyhow::Result<()> {
    let plain = |path: &Path| Path::new(".").join(path);
    let is_named =
        |entry: &Entry| (directories.iter()).any(|it| plain(it) == plain(&entry.directory));
    entries.retain(is_named);
    let has_module = |directory: &&PathBuf| {
        let mut own = entries
            .iter()
            .filter(|it| plain(&it.directory) == plain(directory));
        own.any(|entry| !matches!(entry.verdict, Verdict::Skipped(_)))
    };
    match directories.iter().find(|it| !has_module(it)) {
        None => Ok(()),
        Some(directory) => Err(UsageError::new(message!(
            "`rekey --allow-retired` covers only the modules that are named, and {} has no state of its own",
            files::shown(directory),
            help = "review each retired state, then name its module"
        ))
        .into()),
    }
}
