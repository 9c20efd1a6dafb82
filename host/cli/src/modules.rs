//! Finds the modules in the directories on the command line, and visits each of their states.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use keyhost::inventory::{Entry, Gap, Inventory, Location, Schedule, Skipped, Verdict};
use keyhost::team::Selector;
use keyhost::tofu::{Encryption, Migration, Module};
use keyhost_config::workspace;
use keyhost_secrets::message::{Explain, message};
use keyhost_secrets::shown_text::sanitize;
use keyhost_secrets::terminal;

use crate::advice::{self, Advice};
use crate::cli::{Global, Modules};
use crate::error::UsageError;
use crate::global::unwrap_config_error;
use crate::progress::Progress;
use crate::signals::{self, defer_interrupts};
use crate::{files, stderr};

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
    /// Selects the state's team key file.
    key: Option<Selector>,
}

impl Place<'_> {
    /// The advice for a message about this state.
    pub(crate) fn advice(&self) -> Advice {
        advice::current()
            .streamed()
            .about(self.directory, self.workspace)
            .with_key(self.key.as_ref())
    }

    /// Says that there is no state. It adds a remote `location`, which begins with the backend's
    /// type, unless [`Self::name`] has it. A missing local state is reported as a gap.
    pub(crate) fn no_state(&self, location: &str) -> String {
        if self.location.is_some() || location.starts_with("local ") {
            return "no state".to_owned();
        }
        format!("no state in {location}")
    }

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

        entries
            .iter()
            .map(|entry| {
                let siblings = &modules[&entry.directory];
                let others: Vec<_> = siblings.iter().copied().filter_map(location).collect();
                Self {
                    directory: entry.directory.clone(),
                    location: match location(entry) {
                        Some(own) if siblings.len() > 1 => Some(own.describe_among(&others)),
                        _ => None,
                    },
                }
            })
            .collect()
    }
}

/// Creates the inventory for the modules on the command line.
pub(crate) fn select<'a>(
    global: &'a Global,
    arguments: &Modules,
    encryption: Encryption,
    migration: Migration,
) -> anyhow::Result<Inventory<'a>> {
    let mut inventory = inventory(global, encryption, migration)?.jobs(arguments.jobs);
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
    let progress = Progress::new(labels.len());

    let work = |module: &Module<'_>, workspace: &str| {
        match work(module, workspace) {
            // The inventory drops the error of a cancelled prompt.
            Err(error) if terminal::is_interrupted() => Err(error),
            result => Ok((result, module.key_selector(workspace))),
        }
    };

    let mut previous = None;
    let mut outcome = Ok(());
    inventory.visit(entries, &schedule, work, |visited| {
        if previous != Some(visited.entry) {
            previous = Some(visited.entry);
            progress.advance();
        }
        if let Some(gap) = visited.gap {
            gaps.report(gap);
        }

        let (result, key) = visited.result.unwrap_or_else(|error| (Err(error), None));
        let label = &labels[visited.entry];
        let place = Place {
            directory: &label.directory,
            workspace: visited.workspace.as_deref(),
            location: label.location.as_deref(),
            progress: (visited.entry + 1, labels.len()),
            is_alone: labels.len() == 1 && visited.workspaces == 1,
            key,
        };
        let result = result.map_err(|error| match place.workspace {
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
    outcome?;
    check_interrupt()?;

    if let Some(path) = &arguments.key_file
        && previous.is_none()
    {
        let file = files::shown(path);
        bail!(message!(
            "found no state that is configured for {file}",
            help = "check the path, the options that select the key file, and any warning above"
        ));
    }
    Ok(gaps)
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

/// Creates the inventory of a command.
pub(crate) fn inventory(
    global: &Global,
    encryption: Encryption,
    migration: Migration,
) -> anyhow::Result<Inventory<'_>> {
    if files::is_standard_stream(&global.config_path()) {
        return Err(UsageError::new("tofu needs the configuration in a file".to_owned()).into());
    }
    signals::clean_up_on_exit()?;

    let mut inputs = global.inputs()?;
    let keeps_environment = migration.uses_module_method();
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
    fn report(&mut self, gap: Gap) {
        let is_error = match self.purpose {
            // These say "no state" instead.
            Purpose::Show | Purpose::Rewrite if gap.may_be_undeployed() => return,
            Purpose::Show => false,
            Purpose::Check | Purpose::Rewrite => gap.is_mistake(),
            Purpose::Prove => !gap.may_be_undeployed(),
        };
        if !is_error {
            stderr::warning(&gap.explain());
            return;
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
fn scan(
    global: &Global,
    inventory: &mut Inventory<'_>,
    arguments: &Modules,
    purpose: Purpose,
) -> anyhow::Result<(Vec<Entry>, Gaps)> {
    let mut entries = inventory.scan(&arguments.directories);
    if purpose == Purpose::Rewrite && global.allow_retired {
        keep_named(&mut entries, &arguments.directories)?;
    }

    let mut gaps = Gaps {
        purpose,
        errors: Vec::new(),
    };
    entries.retain_mut(|entry| {
        let is_skipped = note_skipped(entry);
        for gap in entry.gaps.drain(..) {
            gaps.report(gap);
        }
        !is_skipped
    });
    Ok((entries, gaps))
}

/// A former member can forge a retired state, so `rekey` adopts only those of modules that the user
/// has named, and thereby reviewed.
fn keep_named(entries: &mut Vec<Entry>, directories: &[PathBuf]) -> anyhow::Result<()> {
    let plain = |path: &Path| Path::new(".").join(path);
    let is_in = |entry: &Entry, directory: &Path| plain(&entry.directory) == plain(directory);
    entries.retain(|entry| directories.iter().any(|directory| is_in(entry, directory)));

    for directory in directories {
        let has_module = entries
            .iter()
            .any(|entry| is_in(entry, directory) && !matches!(entry.verdict, Verdict::Skipped(_)));
        if !has_module {
            bail!(UsageError::new(message!(
                "`rekey --allow-retired` covers only the modules that are named, and {} has no state of its own",
                files::shown(directory),
                help = "review each retired state, then name its module"
            )));
        }
    }
    Ok(())
}
