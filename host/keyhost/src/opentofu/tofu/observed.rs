//! Runs a command on one state, and collects the agent's events for that state.

use std::process::Stdio;
use std::time::{Duration, Instant};
use std::{mem, thread};

use keyhost_config::target::TargetName;
use keyhost_secrets::shown_text;
use zeroize::Zeroizing;

use super::encryption::Encryption;
use super::error::TofuError;
use super::messages::{NO_STATE, UNENCRYPTED};
use super::module::Module;
use super::process::{self, Finished};
use crate::error::Result;
use crate::keys::key_provider::cache::lock;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::opentofu::agent::EventKind;
use crate::opentofu::agent::refusals::Refusals;

const LOCK_RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Observed {
    pub(crate) process: Finished,
    pub(crate) stored: StoredMetadata,
    /// The method that decrypted the state, and whether that method also encrypts new states.
    pub(crate) method: Option<(String, bool)>,
    /// Why no method could decrypt the state.
    pub(crate) failure: Option<String>,
    pub(crate) refusals: Refusals,
}

impl Observed {
    /// Whether the command failed because the state does not exist. A refused write counts too,
    /// because some backends try to create a missing state when they open it.
    pub(crate) fn has_no_state(&self) -> bool {
        let is_missing = self.process.failed_first_with(NO_STATE) || self.refusals.write;
        is_missing && !self.process.succeeded && !self.reached_agent()
    }

    /// Whether the command failed because the state is not encrypted.
    pub(crate) fn has_unencrypted_state(&self) -> bool {
        self.process.failed_with(UNENCRYPTED) && !self.reached_agent()
    }

    /// Whether the agent saw a state, which is then an encrypted one.
    pub(super) fn reached_agent(&self) -> bool {
        !self.stored.is_empty() || self.method.is_some() || self.failure.is_some()
    }

    pub(crate) fn error(self, summary: &'static str) -> TofuError {
        let is_encrypted = self.reached_agent();
        match (self.failure, self.refusals.rekey) {
            (Some(failure), _) => TofuError::Undecryptable(failure),
            // `tofu` backs up a local state while it takes the lock, and needs a key for that.
            (None, Some(refusal)) if self.process.blames_free_lock() => {
                TofuError::failed(summary, refusal)
            }
            (None, _) if is_encrypted => self.process.quoted_error(summary),
            (None, _) => self.process.error(summary),
        }
    }

    /// The error for a state that was just rewritten. It quotes `tofu`, because the agent would
    /// blame its own keys for the failure of another method.
    pub(crate) fn read_back_error(self) -> TofuError {
        self.process
            .error("tofu failed to read the rewritten state")
    }
}

impl Module<'_> {
    /// Reads a state without writing it.
    pub(crate) fn read(&self, workspace: &str, encryption: &Encryption) -> Result<Observed> {
        self.observe(
            workspace,
            encryption,
            &["state", "list", "-no-color"],
            self.lock_timeout,
        )
    }

    /// The result of `tofu output -json`.
    pub(super) fn outputs(&self, workspace: &str) -> Result<Zeroizing<Vec<u8>>> {
        let read = self.observe(
            workspace,
            &self.read_only(),
            &["output", "-json", "-no-color"],
            self.lock_timeout,
        )?;
        match read.process.succeeded {
            true => Ok(read.process.stdout),
            false if read.has_no_state() => Ok(b"{}".to_vec().into()),
            false => Err(read
                .error("tofu failed to read the outputs of a dependency")
                .into()),
        }
    }

    pub(crate) fn observe(
        &self,
        workspace: &str,
        encryption: &Encryption,
        arguments: &[&str],
        lock_timeout: Duration,
    ) -> Result<Observed> {
        let (agent, start) = (self.runner.agent(), Instant::now());
        let mut command = self.command(workspace, encryption, arguments)?;
        let take_events = || agent.take_events_of(&self.directory(), workspace);
        let take_refusals = || self.take_refusals(&self.directory(), workspace);
        let mut is_repeated = false;
        let process = loop {
            take_events();
            take_refusals()?;
            // Other commands may write the state, and a broken pipe could kill them midway if this
            // process died first.
            let stdout = match arguments {
                ["output", ..] | ["state", "pull", ..] => Stdio::piped(),
                _ => Stdio::null(),
            };
            let process = process::run(&mut command, stdout)?;
            // Ctrl-C reaches the whole process group, but work on a state that has already begun
            // must finish, so an interrupted command is retried once. A separate process group is
            // not an option, because `tofu` could not prompt for a backend's credentials there.
            if process.was_interrupted() && !mem::replace(&mut is_repeated, true) {
                continue;
            }
            if !process.was_locked_on_opening() || start.elapsed() >= lock_timeout {
                break process;
            }
            thread::sleep(LOCK_RETRY_DELAY);
        };
        let mut observed = Observed {
            process,
            stored: StoredMetadata::new(),
            method: None,
            failure: None,
            refusals: take_refusals()?,
        };
        let events = take_events().into_iter();
        for event in events.filter(|event| event.target == TargetName::State) {
            match event.kind {
                EventKind::Stored(metadata) if !metadata.is_empty() => observed.stored = metadata,
                EventKind::Decrypted {
                    method, is_current, ..
                } => {
                    observed.method = Some((method, is_current));
                }
                EventKind::Failed(reason) => observed.failure = Some(reason),
                _ => {}
            }
        }
        Ok(observed)
    }

    /// Fails if the program has run in a workspace without calling the agent.
    pub(crate) fn require_key_request(&self, workspace: &str) -> Result<()> {
        let key = (self.directory(), workspace.to_owned());
        match lock(&self.runner.agent().activity).contains_key(&key) {
            true => Ok(()),
            false => Err(
                TofuError::NoKeyRequested(shown_text::path(self.launch.program.as_ref())).into(),
            ),
        }
    }
}
