//! Visits every state of the modules on the command line.

mod scan;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{bail, ensure};
use keyhost::inventory::{Entry, Inventory, Location, Schedule, Verdict};
use keyhost::tofu::{Encryption, Migration, Module};
use keyhost_config::workspace;
use keyhost_secrets::message::message;
use keyhost_secrets::shown_text::sanitize;
use keyhost_secrets::terminal;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use self::scan::{Gaps, scan};
pub(crate) use self::scan::{Purpose, inventory, note_skipped};
use crate::cli::{Global, Modules};
use crate::files;
use crate::global::unwrap_config_error;
use crate::progress::Progress;

/// A state, or a module whose states could not be listed.
pub(crate) struct Place<'a> {
    pub(crate) directory: &'a Path,
    pub(crate) workspace: Option<&'a str>,
    /// The backend location, if the module has several.
    location: Option<&'a str>,
    /// This backend location's position among all locations, counted from 1, and their total
    /// number.
    pub(crate) progress: (usize, usize),
    /// Whether the command covers no other state.
    pub(crate) is_alone: bool,
}

impl Place<'_> {
    pub(crate) fn name(&self) -> String {
        let directory = files::shown(self.directory);
        let name = match self.workspace {
            Some(name) if directory == "." => format!("workspace {}", sanitize(name)),
            None if directory == "." => "the working directory".to_owned(),
            None | Some(workspace::DEFAULT) => directory,
            Some(name) => format!("{directory} (workspace {})", sanitize(name)),
        };
        match self.location {
            Some(location) => format!("{name} in {location}"),
            None => name,
        }
    }
}

/// How an entry of the inventory is named in the output.
struct Label {
    directory: PathBuf,
    /// The backend location, if the module has several.
    location: Option<String>,
}

impl Label {
    fn of(entries: &[Entry]) -> Vec<Self> {
        fn location(entry: &Entry) -> Option<&Location> {
            match &entry.verdict {
                Verdict::Covered(location) => Some(location),
                _ => None,
            }
        }
        let mut modules = BTreeMap::<_, Vec<_>>::new();
        for entry in entries {
            modules.entry(&entry.directory).or_default().push(entry);
        }
        let label = |entry: &Entry| {
            let siblings = &modules[&entry.directory];
            let others = Vec::from_iter(siblings.iter().filter_map(|it| location(it)));
            let own = location(entry).filter(|_| siblings.len() > 1);
            Self {
                directory: entry.directory.clone(),
                location: own.map(|it| it.describe_among(&others)),
            }
        };
        entries.iter().map(label).collect()
    }
}

/// Creates the inventory for the modules on the command line.
pub(crate) fn select<'a>(
    global: &'a Global,
    arguments: &Modules,
    encryption: Encryption,
    migration: Migration,
) -> anyhow::Result<Inventory<'a>> {
    let mut inventory = inventory(global, encryption, migration)?;
    if let Some(program) = &arguments.tofu {
        inventory = inventory.program(program);
    }
    if let Some(path) = &arguments.key_file {
        inventory = inventory.key_file(path.clone());
    }
    Ok(inventory)
}

/// Runs `work` on the states in parallel, and passes the results to `report` in the order of the
/// directories. A failure does not stop the others.
pub(crate) fn visit<T: Send>(
    global: &Global,
    arguments: &Modules,
    purpose: Purpose,
    inventory: &mut Inventory<'_>,
    work: impl Fn(&Module<'_>, &str) -> keyhost::Result<T> + Sync,
    mut report: impl FnMut(&Place<'_>, anyhow::Result<T>) -> anyhow::Result<()> + Send,
) -> anyhow::Result<Gaps> {
    let (entries, mut gaps) = scan(global, inventory, arguments, purpose)?;
    defer_interrupts()?;
    let schedule = Schedule {
        jobs: arguments.jobs,
        lock_timeout: arguments.lock_timeout,
        is_interrupted: &terminal::INTERRUPTED,
    };
    let labels = Label::of(&entries);
    let (progress, mut previous, mut outcome) = (Progress::new(labels.len()), None, Ok(()));
    inventory.visit(entries, &schedule, work, |visited| {
        let label = &labels[visited.entry];
        if previous.replace(visited.entry) != Some(visited.entry) {
            progress.advance();
        }
        visited.gap.into_iter().for_each(|gap| gaps.report(gap));
        let place = Place {
            directory: &label.directory,
            workspace: visited.workspace.as_deref(),
            location: label.location.as_deref(),
            progress: (visited.entry + 1, labels.len()),
            is_alone: labels.len() == 1 && visited.workspaces == 1,
        };
        let result = visited.result.map_err(|error| match place.workspace {
            Some(_) => error.into(),
            None => unwrap_config_error(error),
        });
        match report(&place, result) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => {
                outcome = Err(error);
                ControlFlow::Break(())
            }
        }
    });
    outcome.and_then(|()| check_interrupt())?;
    if let (Some(path), None) = (&arguments.key_file, previous) {
        let file = files::shown(path);
        bail!(message!(
            "no module is configured for {file}",
            help = "check the path, and the options that select the key file"
        ));
    }
    Ok(gaps)
}

impl Modules {
    pub(crate) fn migration(&self) -> Migration {
        self.migrate_from
            .clone()
            .map_or(Migration::None, Migration::From)
    }
}

/// Installs handlers for SIGINT and SIGTERM, so that the first signal lets the states in progress
/// finish. A second one ends the process.
pub(crate) fn defer_interrupts() -> anyhow::Result<()> {
    for signal in [SIGINT, SIGTERM] {
        flag::register_conditional_default(signal, Arc::clone(&terminal::INTERRUPTED))?;
        flag::register(signal, Arc::clone(&terminal::INTERRUPTED))?;
    }
    Ok(())
}

/// Fails if a signal arrived after [`defer_interrupts`].
pub(crate) fn check_interrupt() -> anyhow::Result<()> {
    ensure!(
        !terminal::is_interrupted(),
        message!("interrupted", help = "it is safe to run the command again")
    );
    Ok(())
}

/// Formats a number of states, as in `1 state` or `2 states`.
pub(crate) fn count(states: usize) -> String {
    format!("{states} state{}", if states == 1 { "" } else { "s" })
}

/// Ends a command's totals, because an absent state may only be somewhere else.
pub(crate) fn and_empty(locations: usize) -> String {
    match locations {
        0 => String::new(),
        1 => "; 1 location had no state".to_owned(),
        _ => format!("; {locations} locations had no state"),
    }
}
