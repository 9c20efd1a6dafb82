//! Visits every state of the modules on the command line.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::ensure;
use keyhost::agent::{Agent, Server};
use keyhost::tofu::{Migration, Module, find_modules};
use keyhost_config::workspace;
use keyhost_secrets::shown_text::fit;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use crate::cli::{Global, Modules};
use crate::error::UsageError;
use crate::files;

/// A state, or a module whose states could not be listed.
pub(crate) struct Place<'a> {
    pub(crate) directory: &'a Path,
    pub(crate) workspace: Option<&'a str>,
    /// The module's number, and the number of modules.
    pub(crate) progress: (usize, usize),
}

impl Place<'_> {
    pub(crate) fn name(&self) -> String {
        let directory = files::shown(self.directory);
        match self.workspace {
            Some(name) if directory == "." => format!("workspace {}", fit(name)),
            None if directory == "." => "the working directory".to_owned(),
            None | Some(workspace::DEFAULT) => directory,
            Some(name) => format!("{directory} (workspace {})", fit(name)),
        }
    }
}

/// Runs `work` on each state and passes its result to `report`. A failure does not stop the others.
pub(crate) fn visit<T>(
    global: &Global,
    arguments: &Modules,
    mut work: impl FnMut(&Module<'_>, &str) -> keyhost::Result<T>,
    mut report: impl FnMut(&Place<'_>, anyhow::Result<T>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    if files::is_standard_stream(&global.config_path()) {
        return Err(UsageError("tofu needs the configuration in a file".to_owned()).into());
    }
    let check_interrupt = defer_interrupts()?;
    let migration = arguments
        .migrate_from
        .clone()
        .map_or(Migration::None, Migration::From);
    let directories = expand(&arguments.directories);
    let total = directories.len();
    let mut servers = BTreeMap::new();
    for (number, (directory, found)) in (1..).zip(directories) {
        let place = Place {
            directory: &directory,
            workspace: None,
            progress: (number, total),
        };
        let opened = found.and_then(|()| open(global, &mut servers, &migration, &directory));
        check_interrupt()?;
        match opened {
            Err(error) => report(&place, Err(error))?,
            Ok((module, workspaces)) => {
                for workspace in &workspaces {
                    let result = work(&module, workspace).map_err(Into::into);
                    report(
                        &Place {
                            workspace: Some(workspace),
                            ..place
                        },
                        result,
                    )?;
                    check_interrupt()?;
                }
            }
        }
    }
    Ok(())
}

/// The first signal lets `tofu` finish with the current state; a second one ends the process.
fn defer_interrupts() -> anyhow::Result<impl Fn() -> anyhow::Result<()>> {
    let interrupted = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        flag::register_conditional_default(signal, Arc::clone(&interrupted))?;
        flag::register(signal, Arc::clone(&interrupted))?;
    }
    Ok(move || {
        ensure!(
            !interrupted.load(Ordering::SeqCst),
            "interrupted\nhelp: it is safe to run the command again"
        );
        Ok(())
    })
}

fn expand(arguments: &[PathBuf]) -> Vec<(PathBuf, anyhow::Result<()>)> {
    let mut directories = Vec::new();
    for argument in arguments {
        match find_modules(argument) {
            Err(error) => directories.push((argument.clone(), Err(error.into()))),
            Ok(found) => directories.extend(found.iter().map(|path| {
                let short = path.strip_prefix(".").ok().filter(|_| path != argument);
                (short.unwrap_or(path).to_owned(), Ok(()))
            })),
        }
    }
    let mut seen = BTreeSet::new();
    directories
        .retain(|(path, _)| seen.insert(fs::canonicalize(path).unwrap_or_else(|_| path.clone())));
    directories
}

/// Modules with the same configuration share an agent, so each secret is requested once.
fn open<'a>(
    global: &Global,
    servers: &'a mut BTreeMap<PathBuf, Server>,
    migration: &Migration,
    directory: &Path,
) -> anyhow::Result<(Module<'a>, Vec<String>)> {
    let server = match servers.entry(global.agent_config(directory)?) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => {
            let mut inputs = global.inputs()?;
            let keeps_environment = migration.uses_module_method();
            if keeps_environment {
                // An inherited `TF_ENCRYPTION` describes the old method.
                inputs.encryption = None;
            }
            let options = global.agent_options_with(directory, inputs)?;
            entry.insert(Server::start(Agent::new(
                options.shares_environment(keeps_environment),
            )?)?)
        }
    };
    for warning in server.agent().module(directory)?.config().warnings() {
        server.agent().warn_once(warning);
    }
    let module = Module::open(
        server,
        global.tofu_encryption()?,
        migration.clone(),
        directory,
    )?;
    let workspaces = module.workspaces()?;
    Ok((module, workspaces))
}

/// `1 state` or `2 states`.
pub(crate) fn count(states: usize) -> String {
    format!("{states} state{}", if states == 1 { "" } else { "s" })
}
