//! The keeper: a process of its own that opens, renews and closes. It ends when
//! whoever started it closes its standard input, or is gone.

use std::env;
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{self, Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::Duration;

use anyhow::{Context, anyhow};
use keyhost::clock::WallClock;
use keyhost::ephemeral::EphemeralResources;
use keyhost::ephemeral::lease::CLOSE_SECONDS;
use keyhost::ephemeral::leases::Leases;
use keyhost_sandbox::plugins::ephemeral_resource::Lease;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use super::environment::Values;
use super::{Event, TICK, signals};
use crate::cli::{Exec, Global};
use crate::error::CommandEnded;
use crate::{background, stderr};

/// What the keeper tells: everything once it is open, and the leases whenever one
/// changes.
#[derive(Serialize, Deserialize)]
pub(super) struct Told {
    pub(super) values: Option<Values>,
    pub(super) leases: Vec<KeptLease>,
}

/// What another process needs to keep a lease.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeptLease {
    pub(super) address: String,
    private: String,
    renew_at: Option<u64>,
    pub(super) ends_at: Option<u64>,
}

impl KeptLease {
    pub(super) fn as_lease(&self) -> Lease {
        Lease {
            private: self.private.clone(),
            renew_at: self.renew_at,
            ends_at: self.ends_at,
        }
    }
}

/// The keeper, as the process sees it that runs the command.
pub(super) struct Keeper(Child);

impl Keeper {
    /// Starts one, with this process's configuration.
    pub(super) fn start(
        global: &Global,
        exec: &Exec,
        events: Sender<Event>,
        variables: &Map<String, Value>,
    ) -> anyhow::Result<Self> {
        let program = env::current_exe().context("keyhost cannot find its own executable")?;
        let mut command = Command::new(program);
        global.pass_on(&mut command);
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
            // Keys of the terminal do not reach it.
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
        background::start(move || {
            let mut output = BufReader::new(output);
            loop {
                let mut line = Zeroizing::new(Vec::new());
                let read = output.read_until(b'\n', &mut line);
                let told = read.ok().and_then(|_| serde_json::from_slice(&line).ok());
                // Nobody listens any more after an error.
                let _ = events.send(told.map_or(Event::KeeperGone, Event::Told));
                if line.is_empty() {
                    return;
                }
            }
        })?;
        Ok(Self(child))
    }

    /// Why it ended before it had opened everything. It told its own errors.
    pub(super) fn error(mut self) -> anyhow::Error {
        match self.0.wait() {
            Ok(status) => match (status.code(), status.signal()) {
                (Some(code), _) => CommandEnded(u8::try_from(code).unwrap_or(1)).into(),
                (None, signal) => anyhow!(
                    "the lease supervisor was terminated by signal {}",
                    signal.unwrap_or(0)
                ),
            },
            Err(error) => error.into(),
        }
    }

    /// Has everything closed.
    pub(super) fn release(&mut self) {
        drop(self.0.stdin.take());
    }

    /// Whether it closed everything, and told what not; `None` where it was killed.
    pub(super) fn has_closed_all(mut self) -> Option<bool> {
        let status = self.0.wait().ok()?;
        status.code().map(|code| code == 0)
    }

    pub(super) fn kill(mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// What the keeper does.
pub(super) fn run(global: &Global, command: &Exec) -> anyhow::Result<()> {
    signals::ignore()?;
    let mut variables = Zeroizing::new(Vec::new());
    io::stdin().lock().read_until(b'\n', &mut variables)?;
    let variables = serde_json::from_slice(&variables)?;
    let (gone, asked) = mpsc::channel::<()>();
    let resources = command.addresses.len() as u64;
    background::start(move || {
        // Whatever comes: the end of the input is what counts.
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        drop(gone);
        // What hangs, such as a configuration that never comes, would keep it for ever.
        thread::sleep(Duration::from_secs(CLOSE_SECONDS * (resources + 2)));
        process::exit(1);
    })?;
    let config = global.load_config_with(Some(variables))?;
    let providers = global.key_providers(&config);
    let resources = EphemeralResources::new(providers, global.storage(&config)?);
    let loaded = command.addresses.iter();
    let loaded = loaded
        .map(|address| resources.load(address))
        .collect::<Result<Vec<_>, _>>()?;
    let mut values = Values::default();
    for resource in &loaded {
        values.declare(resource);
    }
    for (_, output) in &command.env {
        values.find(output)?;
    }
    let report = Box::new(|error: &keyhost::Error| {
        // Who runs the command tells that, also when this process hangs.
        if !matches!(error, keyhost::Error::Ended { .. }) {
            stderr::warning(&error.to_string());
        }
    });
    let mut leases = Leases::new(WallClock::system(), report);
    for resource in loaded {
        if asked.try_recv() == Err(mpsc::TryRecvError::Disconnected) {
            // Nobody waits for the values any more: what is open is closed.
            return Err(CommandEnded(1).into());
        }
        values.insert(leases.open(resource)?)?;
        tell(&Told {
            values: None,
            leases: kept(&leases),
        })?;
    }
    let mut known = kept(&leases);
    tell(&Told {
        values: Some(values),
        leases: known.clone(),
    })?;
    while asked.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
        leases.renew_due();
        let now = kept(&leases);
        if now != known {
            known.clone_from(&now);
            tell(&Told {
                values: None,
                leases: now,
            })?;
        }
    }
    let errors = leases.close_all();
    for error in &errors {
        stderr::warning(&error.to_string());
    }
    match errors.is_empty() {
        true => Ok(()),
        false => Err(CommandEnded(1).into()),
    }
}

fn kept(leases: &Leases) -> Vec<KeptLease> {
    let open = leases.open_resources();
    open.map(|resource| {
        let lease = resource.lease();
        KeptLease {
            address: resource.address().to_string(),
            private: lease.private.clone(),
            renew_at: lease.renew_at,
            ends_at: lease.ends_at,
        }
    })
    .collect()
}

fn tell(told: &Told) -> anyhow::Result<()> {
    let mut line = Zeroizing::new(serde_json::to_vec(told)?);
    line.push(b'\n');
    match io::stdout().write_all(&line) {
        // Where nobody reads, nobody waits either: what is open is closed.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written.context("failed to pass on the ephemeral values"),
    }
}
