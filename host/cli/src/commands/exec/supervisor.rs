//! The lease supervisor: a separate process that opens, renews and closes leases. It exits when its
//! parent closes its standard input or exits.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{self, Child, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;
use std::{env, thread};

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_keys::ephemeral::EphemeralResources;
use keyhost_keys::ephemeral::lease::{CLOSE_SECONDS, close_timeout};
use keyhost_keys::ephemeral::leases::Leases;
use keyhost_providers::clock::WallClock;
use keyhost_sandbox::plugins::ephemeral_resource::Lease;
use keyhost_secrets::message::Explain;
use keyhost_secrets::message::message;
use keyhost_storage::NowhereStorage;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use super::environment::Values;
use super::{Event, TICK, signals};
use crate::cli::{Exec, Global};
use crate::error::{CommandEnded, Context, Error, Result};
use crate::{background, stderr};

/// A message from the supervisor to its parent, with the current leases. `values` is set in only
/// one message, which is sent once all resources are open.
#[derive(Serialize, Deserialize)]
pub(super) struct Update {
    pub(super) values: Option<Values>,
    pub(super) leases: Vec<LeaseState>,
}

/// The data that another process needs to take over a lease.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LeaseState {
    pub(super) address: String,
    private: String,
    renew_at: Option<u64>,
    pub(super) ends_at: Option<u64>,
}

impl LeaseState {
    pub(super) fn as_lease(&self) -> Lease {
        Lease {
            private: self.private.clone(),
            renew_at: self.renew_at,
            ends_at: self.ends_at,
        }
    }
}

/// The parent's handle to the lease supervisor.
pub(super) struct Supervisor(Child);

impl Supervisor {
    /// Starts a supervisor with this process's configuration.
    pub(super) fn start(
        global: &Global,
        exec: &Exec,
        events: Sender<Event>,
        variables: &Map<String, Value>,
    ) -> Result<Self> {
        let program = env::current_exe().context("keyhost cannot find its own executable")?;
        let mut command = Command::new(program);
        global.forward_options(&mut command);
        command
            .args(["exec", "--keep"])
            .args(exec.addresses.iter().map(ToString::to_string))
            .args(
                exec.env
                    .iter()
                    .map(|(name, output)| format!("--env={name}={output}")),
            )
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Signals from the terminal, such as Ctrl-C, must not reach the supervisor.
            .process_group(0);

        let mut child = command
            .spawn()
            .context("failed to start the lease supervisor")?;
        let output = child
            .stdout
            .take()
            .context("the lease supervisor has no standard output")?;

        if let Some(input) = &mut child.stdin {
            let mut line = Zeroizing::new(serde_json::to_vec(variables)?);
            line.push(b'\n');
            input.write_all(&line)?;
        }

        background::start(move || forward_updates(output, &events))?;
        Ok(Self(child))
    }

    /// The error for a supervisor that exited before it had opened all resources. The supervisor
    /// prints its own errors.
    pub(super) fn error(mut self) -> Error {
        match self.0.wait() {
            Ok(status) => match (status.code(), status.signal()) {
                (Some(code), _) => CommandEnded(u8::try_from(code).unwrap_or(1)).into(),
                (None, signal) => Error::from(message!(
                    "the lease supervisor was terminated by signal {}",
                    signal.unwrap_or(0)
                )),
            },
            Err(error) => error.into(),
        }
    }

    /// Asks the supervisor to close all leases.
    pub(super) fn release(&mut self) {
        drop(self.0.stdin.take());
    }

    /// Waits for the supervisor, and returns whether it closed all leases, or `None` if it was
    /// killed. It reports unclosed leases itself.
    pub(super) fn has_closed_all(&mut self) -> Option<bool> {
        let status = self.0.wait().ok()?;
        status.code().map(|code| code == 0)
    }

    pub(super) fn kill(mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Turns the supervisor's output into events, until it ends.
fn forward_updates(output: ChildStdout, events: &Sender<Event>) {
    let mut output = BufReader::new(output);
    loop {
        let mut line = Zeroizing::new(Vec::new());
        let event = output
            .read_until(b'\n', &mut line)
            .ok()
            .and_then(|_| serde_json::from_slice(&line).ok())
            .map_or(Event::SupervisorExited, Event::LeaseUpdate);

        // Ignore a failure, which only means that `exec` has stopped receiving events.
        let _ = events.send(event);
        if line.is_empty() {
            return;
        }
    }
}

/// The time to finish a running call, and then to close each resource.
pub(super) fn shutdown_timeout(config: &Config, addresses: &[Address]) -> Duration {
    let timeouts = addresses
        .iter()
        .map(|address| match config.component(address) {
            Ok(component) => close_timeout(&component.limits),
            Err(_) => Duration::from_secs(CLOSE_SECONDS),
        });
    let longest = timeouts.clone().max().unwrap_or_default();
    timeouts.fold(longest, Duration::saturating_add)
}

/// The entry point of the supervisor process.
pub(super) fn run(global: &Global, command: &Exec) -> Result<()> {
    signals::ignore()?;
    let mut variables = Zeroizing::new(Vec::new());
    io::stdin().lock().read_until(b'\n', &mut variables)?;
    let variables = serde_json::from_slice(&variables)?;

    let (timeout_sender, timeout) = mpsc::channel();
    let shutdown = watch_parent(timeout)?;
    let config = global.load_config_with(Some(variables))?;
    timeout_sender.send(shutdown_timeout(&config, &command.addresses))?;

    let resources = resources(global, &config)?;
    let loaded = command
        .addresses
        .iter()
        .map(|address| resources.load(address))
        .collect::<Result<Vec<_>, _>>()?;

    let mut values = Values::default();
    for resource in &loaded {
        values.declare(resource);
    }
    for (_, output) in &command.env {
        values.find(output)?;
    }

    let mut leases = Leases::new(WallClock::system(), Box::new(report));
    for resource in loaded {
        if shutdown.try_recv() == Err(mpsc::TryRecvError::Disconnected) {
            // The parent no longer waits for the values. Dropping `leases` closes the open ones.
            return Err(CommandEnded(1).into());
        }

        values.insert(leases.open(resource)?)?;
        send(&Update {
            values: None,
            leases: snapshot(&leases),
        })?;
    }

    serve(&mut leases, values, &shutdown)?;

    let errors = leases.close_all();
    for error in &errors {
        stderr::warning(&error.explain());
    }
    if !errors.is_empty() {
        return Err(CommandEnded(1).into());
    }
    Ok(())
}

/// The configuration's resources. If the store has no URL, `exec` has refused those that need it.
pub(super) fn resources<'a>(global: &Global, config: &'a Config) -> Result<EphemeralResources<'a>> {
    let storage = match config.storage_error() {
        Some(_) => Arc::new(NowhereStorage),
        None => global.storage(config)?,
    };
    let resources = EphemeralResources::new(global.key_providers(config), storage);
    Ok(resources.automated(keyhost_tofu::is_automated()))
}

/// Returns a channel that disconnects when standard input ends. From then on, the process has
/// [`CLOSE_SECONDS`] plus the time that was sent to `timeout`.
fn watch_parent(timeout: Receiver<Duration>) -> Result<Receiver<()>> {
    let (shutdown_sender, shutdown) = mpsc::channel::<()>();
    background::start(move || {
        // Discard further input: only its end matters.
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        drop(shutdown_sender);

        // Exit even if the main thread hangs, for example while reading the configuration.
        thread::sleep(Duration::from_secs(CLOSE_SECONDS));
        thread::sleep(timeout.try_recv().unwrap_or_default());
        process::exit(1);
    })?;
    Ok(shutdown)
}

fn report(error: &keyhost_keys::error::Error) {
    // The parent reports expired leases, so that they are reported even if this process hangs.
    if !matches!(error, keyhost_keys::error::Error::Ended { .. }) {
        stderr::warning(&error.explain());
    }
}

/// Sends the values to the parent, and then renews the leases until the shutdown.
fn serve(leases: &mut Leases, values: Values, shutdown: &Receiver<()>) -> Result<()> {
    let mut last_sent = snapshot(leases);
    send(&Update {
        values: Some(values),
        leases: last_sent.clone(),
    })?;

    while shutdown.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
        leases.renew_in_background();

        let current = snapshot(leases);
        if current != last_sent {
            last_sent.clone_from(&current);
            send(&Update {
                values: None,
                leases: current,
            })?;
        }
    }
    Ok(())
}

fn snapshot(leases: &Leases) -> Vec<LeaseState> {
    leases
        .open_resources()
        .map(|resource| {
            let lease = resource.lease();
            LeaseState {
                address: resource.address().to_string(),
                private: lease.private.clone(),
                renew_at: lease.renew_at,
                ends_at: lease.ends_at,
            }
        })
        .collect()
}

fn send(update: &Update) -> Result<()> {
    let mut line = Zeroizing::new(serde_json::to_vec(update)?);
    line.push(b'\n');

    match io::stdout().write_all(&line) {
        // The parent has exited. Standard input then ends too, which closes the leases.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written.context("failed to pass on the ephemeral values"),
    }
}

#[cfg(test)]
mod tests {
    use keyhost_config::Config;
    use keyhost_config::inputs::Inputs;

    use super::shutdown_timeout;

    #[test]
    fn the_time_to_close_follows_the_deadline() {
        let network = "grants { network = [\"bao.invalid\"] }";
        for (grants, limits, seconds) in [
            ("", "", 10),
            (network, "", 60),
            (network, "deadline = \"5m\"", 300),
            (network, "deadline = \"1s\"", 10),
        ] {
            let directory = tempfile::tempdir().expect("directory");
            let path = directory.path().join("keyhost.hcl");
            let component =
                format!("component \"session\" {{\n{grants}\nlimits {{ {limits} }}\n}}");
            let text = component + "\nephemeral_resource \"session\" \"a\" {}\n";
            std::fs::write(&path, text).expect("write");
            let config = Config::load(&path, &Inputs::default()).expect("configuration");
            let address = "ephemeral_resource.session.a".parse().expect("address");
            assert_eq!(shutdown_timeout(&config, &[address]).as_secs(), 2 * seconds);
        }
    }
}
