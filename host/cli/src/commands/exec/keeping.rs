//! The parent process's view of the leases.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

use keyhost::clock::WallClock;
use keyhost::ephemeral::EphemeralResources;
use keyhost::ephemeral::lease::CLOSE_SECONDS;
use keyhost::ephemeral::leases::Leases;
use keyhost_config::Config;
use serde_json::{Map, Value};

use super::Event;
use super::environment::Values;
use super::keeper::{Keeper, KeptLease, Told};
use crate::cli::{Exec, Global};
use crate::error::CommandEnded;
use crate::stderr;

/// Who keeps the leases.
pub(super) struct Keeping<'a> {
    global: &'a Global,
    config: &'a Config,
    keeper: Option<Keeper>,
    /// How many resources there are, at most.
    resources: u64,
    /// What the keeper told last.
    known: Vec<KeptLease>,
    /// Those that this process keeps, when the keeper is gone.
    own: Option<Leases>,
    /// The leases whose end was told.
    ended: BTreeSet<String>,
    /// Whether a lease stays open that nobody keeps.
    has_lost: bool,
}

impl<'a> Keeping<'a> {
    /// Has a keeper open everything.
    pub(super) fn start(
        global: &'a Global,
        config: &'a Config,
        command: &Exec,
        events: Sender<Event>,
        variables: &Map<String, Value>,
    ) -> anyhow::Result<Self> {
        let keeper = match command.addresses.is_empty() {
            true => None,
            false => Some(Keeper::start(global, command, events, variables)?),
        };
        Ok(Self {
            global,
            config,
            keeper,
            resources: command.addresses.len() as u64,
            known: Vec::new(),
            own: None,
            ended: BTreeSet::new(),
            has_lost: false,
        })
    }

    /// The values, once everything is open. A signal that comes before ends it.
    pub(super) fn values(&mut self, received: &Receiver<Event>) -> anyhow::Result<Values> {
        if self.keeper.is_none() {
            return Ok(Values::default());
        }
        loop {
            match received.recv()? {
                Event::Told(mut told) => {
                    let values = told.values.take();
                    self.note(told);
                    if let Some(values) = values {
                        return Ok(values);
                    }
                }
                Event::Signal(signal) => {
                    let number = u8::try_from(signal.as_raw()).unwrap_or(0);
                    return Err(CommandEnded(128 + number).into());
                }
                Event::KeeperGone => {
                    let keeper = self.keeper.take();
                    return Err(keeper.map_or_else(
                        || anyhow::anyhow!("the lease supervisor is not running"),
                        Keeper::error,
                    ));
                }
                Event::Ended(_) => {}
            }
        }
    }

    pub(super) fn note(&mut self, told: Told) {
        self.known = told.leases;
    }

    /// Renews what this process keeps, and tells what has ended.
    pub(super) fn renew_due(&mut self) {
        if let Some(leases) = &mut self.own {
            leases.renew_due();
            return;
        }
        let now = WallClock::system().seconds();
        for lease in &self.known {
            let has_ended = lease.ends_at.is_some_and(|end| end <= now);
            if has_ended && self.ended.insert(lease.address.clone()) {
                let user = lease.address.clone();
                stderr::warning(&keyhost::Error::Ended { user }.to_string());
            }
        }
    }

    /// Keeps the leases here, since the keeper is gone.
    pub(super) fn take_over(&mut self) {
        self.keeper = None;
        if self.known.is_empty() {
            return;
        }
        let mut leases = Leases::new(
            WallClock::system(),
            Box::new(|error| stderr::warning(&error.to_string())),
        );
        let known = std::mem::take(&mut self.known);
        let names: Vec<_> = known.iter().map(|lease| lease.address.as_str()).collect();
        let names = names.join(", ");
        stderr::warning(&format!(
            "the lease supervisor exited; taking over the leases of {names}"
        ));
        if let Err(error) = self.resume(&known, &mut leases) {
            stderr::warning(&format!(
                "cannot take over the leases of {names}, which stay open until they expire\n  {error:#}"
            ));
            self.has_lost = true;
        }
        self.own = Some(leases);
    }

    fn resume(&self, known: &[KeptLease], leases: &mut Leases) -> anyhow::Result<()> {
        let providers = self.global.key_providers(self.config);
        let storage = self.global.storage(self.config)?;
        let resources = EphemeralResources::new(providers, storage);
        for lease in known {
            leases.keep(resources.resume(&lease.address.parse()?, lease.as_lease())?);
        }
        Ok(())
    }

    /// Has everything closed, and says whether it is. What is not was told.
    pub(super) fn end(mut self, received: &Receiver<Event>) -> bool {
        if let Some(mut keeper) = self.keeper.take() {
            keeper.release();
            let patience = Duration::from_secs(CLOSE_SECONDS * (self.resources + 1));
            let end = Instant::now() + patience;
            loop {
                match received.recv_timeout(end.saturating_duration_since(Instant::now())) {
                    Ok(Event::KeeperGone) => match keeper.has_closed_all() {
                        Some(all) => return all,
                        None => break,
                    },
                    Ok(_) => {}
                    Err(_) => {
                        keeper.kill();
                        break;
                    }
                }
            }
            self.take_over();
        }
        let Some(mut leases) = self.own.take() else {
            return !self.has_lost;
        };
        let errors = leases.close_all();
        for error in &errors {
            stderr::warning(&error.to_string());
        }
        errors.is_empty() && !self.has_lost
    }
}
