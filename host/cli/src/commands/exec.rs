//! Runs a command, and answers what it asks: `tofu` gets its keys. With ephemeral values
//! there are two processes: this one runs the command, and the keeper, which nobody kills by
//! accident, holds the leases and closes them when this one is gone, however it went. When
//! the keeper is gone, this one takes its place.

mod encryption;
mod environment;
mod keeper;
mod keeping;
mod report;
mod signals;
mod witness;

use std::collections::BTreeSet;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use anyhow::Context;
use keyhost::agent::Server;
use keyhost_config::inputs::TF_ENCRYPTION;
use keyhost_config::program::not_started;
use keyhost_secrets::process::is_output_closed;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Map;

use crate::cli::{Exec, Global};
use crate::error::{CommandEnded, NotRun, UsageError};
use crate::{background, files};
use encryption::Setup;
use environment::Values;
use keeper::Told;
use keeping::Keeping;
use witness::Witness;

/// How often renewals are looked at.
const TICK: Duration = Duration::from_millis(250);

/// What the command's runner waits for.
enum Event {
    Signal(Signal),
    Ended(io::Result<ExitStatus>),
    /// The keeper opened everything, or a lease changed.
    Told(Told),
    KeeperGone,
}

pub(crate) fn run(global: &Global, command: &Exec) -> anyhow::Result<()> {
    if command.keep {
        return keeper::run(global, command);
    }
    if command.witness {
        return witness::run(command.command.first().map(PathBuf::from));
    }
    check(global, command)?;
    let mut setup = Setup::new(global, command)?;
    report::before(global, command, &setup);
    let is_nested = global
        .agent_client()
        .is_some_and(|outer| outer.is_available());
    if !is_nested {
        setup.unlock(global, command)?;
    }
    let config = setup.agent.root().config();
    let mut variables = Map::new();
    if !command.addresses.is_empty() {
        // The keeper runs in the background, where it cannot prompt.
        variables = config.read_variables()?;
        setup.agent.root().providers().confirm()?;
    }
    // From here on no signal ends this process: the command is told, and its end
    // is waited for.
    let (events, received) = mpsc::channel();
    signals::listen(events.clone())?;
    let server = (!is_nested)
        .then(|| Server::start(Arc::clone(&setup.agent)))
        .transpose()?;
    // From here on this process can be killed, and the socket has to go.
    let mut witness = Witness::start(server.as_ref().map(Server::socket));
    let mut keeping = Keeping::start(global, config, command, events.clone(), &variables)?;
    let values = match keeping.values(&received) {
        Ok(values) => values,
        Err(error) => {
            keeping.end(&received);
            return Err(error);
        }
    };
    let surroundings = |child: &mut Command| {
        if !setup.keeps_environment {
            setup.agent.remove_secrets(child);
        }
        if let Some(text) = &setup.variable {
            child.env(TF_ENCRYPTION, text.as_str());
        }
        if let Some(server) = &server {
            server.configure(child);
        }
    };
    // Before the command runs: without this thread, nobody would wait for it.
    let (running, started) = mpsc::channel::<Child>();
    let told = background::start(move || {
        if let Ok(mut child) = started.recv() {
            // Nobody listens any more after an error.
            let _ = events.send(Event::Ended(child.wait()));
        }
    });
    let child = told.and_then(|()| start(command, &values, surroundings));
    let status =
        child.and_then(|child| wait(child, &running, &mut witness, &mut keeping, &received));
    drop(witness);
    drop(values);
    let all_closed = keeping.end(&received);
    drop(server);
    let code = exit_code(status?);
    if !is_nested {
        report::after(global, command, &setup, code);
    }
    match (code, all_closed) {
        (0, true) => Ok(()),
        // What stayed open was told.
        (0, false) => Err(CommandEnded(1).into()),
        (code, _) => Err(CommandEnded(code).into()),
    }
}

fn check(global: &Global, command: &Exec) -> anyhow::Result<()> {
    let takes_values = !command.env.is_empty() || command.file_descriptor;
    if takes_values == command.addresses.is_empty() {
        let message = match takes_values {
            true => {
                "--env and --file-descriptor require an ephemeral resource\n\
                 help: put its address before --"
            }
            false => {
                "no option passes the ephemeral values to the command\n\
                 help: add --env NAME=OUTPUT or --file-descriptor"
            }
        };
        return Err(UsageError(message.to_owned()).into());
    }
    let mut seen = BTreeSet::new();
    if let Some(twice) = command.addresses.iter().find(|one| !seen.insert(*one)) {
        return Err(UsageError(format!("{twice} is listed twice")).into());
    }
    let mut seen = BTreeSet::new();
    if let Some((name, _)) = command.env.iter().find(|(name, _)| !seen.insert(name)) {
        let of = command.env.iter().filter(|(other, _)| other == name);
        let of: Vec<_> = of.map(|(_, output)| output.as_str()).collect();
        let message = format!("--env sets {name} twice, to {}", of.join(" and "));
        return Err(UsageError(message).into());
    }
    let path = global.config_path();
    if path.exists() && !path.is_file() && !path.is_dir() || files::is_standard_stream(&path) {
        let message = "`exec` cannot read the configuration from a pipe\nhelp: save it to a file";
        return Err(UsageError(message.to_owned()).into());
    }
    // The command would find something else in its place.
    anyhow::ensure!(!is_output_closed(), "standard output is closed");
    Ok(())
}

fn start(
    command: &Exec,
    values: &Values,
    surroundings: impl FnOnce(&mut Command),
) -> anyhow::Result<Child> {
    let (program, arguments) = command.command.split_first().context("no command")?;
    let mut child = Command::new(program);
    child.args(arguments);
    surroundings(&mut child);
    // The file is the command's alone: it is closed here once it runs.
    let _file = if command.file_descriptor {
        Some(values.as_file(&mut child)?)
    } else {
        values.as_variables(&command.env, &mut child)?;
        None
    };
    let started = child.spawn().map_err(|cause| NotRun {
        cause: not_started(program.as_ref(), cause),
        program: program.to_string_lossy().into_owned(),
    });
    Ok(started?)
}

/// Waits for the command, passes signals on to it, and sees that leases are kept.
fn wait(
    child: Child,
    running: &Sender<Child>,
    witness: &mut Witness,
    keeping: &mut Keeping<'_>,
    received: &Receiver<Event>,
) -> anyhow::Result<ExitStatus> {
    let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
    running.send(child)?;
    loop {
        match received.recv_timeout(TICK) {
            Err(RecvTimeoutError::Timeout) => keeping.renew_due(),
            Err(error) => return Err(error.into()),
            Ok(Event::Ended(status)) => return status.context("failed to wait for the command"),
            Ok(Event::Signal(signal)) => {
                if let Some(pid) = pid.filter(|pid| !witness.has_reached(*pid, signal)) {
                    // It may have ended a moment ago.
                    let _ = kill_process(pid, signal);
                }
            }
            Ok(Event::Told(told)) => keeping.note(told),
            Ok(Event::KeeperGone) => keeping.take_over(),
        }
    }
}

/// As in a shell: 128 plus the signal's number if a signal ended the command.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status
        .code()
        .unwrap_or_else(|| 128 + status.signal().unwrap_or(0));
    u8::try_from(code).unwrap_or(u8::MAX)
}
