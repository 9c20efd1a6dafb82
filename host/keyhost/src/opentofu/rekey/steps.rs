//! The steps of a rewrite that local and remote states share.

use std::time::Duration;

use keyhost_config::method::Method;
use keyhost_config::target::TargetName;
use keyhost_secrets::crypto::random;

use super::RekeyError;
use crate::error::{Result, failure};
use crate::keys::decision::{Circumstances, Key, decide};
use crate::keys::key_provider::output::Output;
use crate::opentofu::agent::checks::check_own_block;
use crate::opentofu::agent::watch::Watch;
use crate::opentofu::team::loss::uncommitted_generation;
use crate::opentofu::tofu::messages::NO_MATCH;
use crate::opentofu::tofu::snapshot::Snapshot;
use crate::opentofu::tofu::{Access, Encryption, Migration, Module, OtherMethod};

const LIST: [&str; 3] = ["state", "list", "-no-color"];

/// The encryption that the rewritten state must have.
pub(super) enum Goal {
    /// Encryption with this key of keyhost.
    Key(Output),
    Other(OtherMethod),
}

/// The result of a `tofu` command that rewrites a state.
pub(super) enum Write {
    Done,
    NoState,
    /// The agent did not let `tofu` read the state, so nothing was written.
    Withheld,
}

impl Module<'_> {
    /// Determines the encryption that the state must get. A new key is created here, before `tofu`
    /// takes the lock, because creating it may prompt the user.
    pub(super) fn goal(&self, workspace: &str) -> Result<Goal> {
        let (agent, migration, unit) = (
            self.runner.agent(),
            &self.runner.migration,
            self.unit(workspace)?,
        );
        let session = agent.session(&unit.loaded);
        let (providers, alone) = (session.providers(), Circumstances::default());
        let named = match decide(providers, &TargetName::State, &alone, migration)?.writer() {
            Key::Own(named) if !matches!(named.method, Method::Unencrypted) => named.clone(),
            Key::Other(method) => return Ok(Goal::Other(method.clone())),
            _ => return Ok(Goal::Other(OtherMethod::Unencrypted)),
        };
        let address = named.method.key_provider();
        let address = address.ok_or_else(|| RekeyError::NoKeyProvider(named.address.clone()))?;
        if migration.keeps_own_block() {
            check_own_block(&unit, address, None)?;
        }
        let key = agent.encryption_key(&session, address)?;
        providers.require_own_access(address)?;
        if let Some(warning) = uncommitted_generation(providers, address) {
            agent.warn_once(&warning.to_string());
        }
        Ok(Goal::Key(key))
    }

    /// Fails if the program has read the state without calling the agent, as Terraform does. It
    /// would write plaintext.
    pub(super) fn require_encryption(&self, workspace: &str, goal: &Goal) -> Result<()> {
        match goal {
            Goal::Other(OtherMethod::Unencrypted) => Ok(()),
            _ => self.require_key_request(workspace),
        }
    }

    /// Has `tofu` rewrite the state. `snapshot` was read without the lock, so the agent withholds a
    /// state that has gained fields since.
    pub(super) fn write(
        &self,
        workspace: &str,
        goal: &Goal,
        snapshot: &Snapshot,
        lock_timeout: Duration,
    ) -> Result<Write> {
        let migration = match goal {
            Goal::Key(_) => self.runner.migration.clone(),
            Goal::Other(method) => Migration::To(method.clone()),
        };
        let writing = self.encryption(Access::Rewrite, migration);
        let address = hex::encode(random::bytes(16).map_err(failure)?);
        let address = format!("keyhost_rekey.none_{address}");
        let timeout = format!("-lock-timeout={}ms", lock_timeout.as_millis());
        // `-lock` overrides an option that a wrapper of `tofu` adds.
        let arguments = ["state", "rm", "-no-color", "-lock=true", &timeout, &address];
        let (agent, watch) = (self.runner.agent(), Watch::Allow(snapshot.fields.clone()));
        let (write, _) = agent.watching(&self.directory(), workspace, watch, || {
            self.observe(workspace, &writing, &arguments, lock_timeout)
        });
        match write? {
            write if write.has_no_state() => Ok(Write::NoState),
            write if write.refusals.new_fields => Ok(Write::Withheld),
            write if write.process.succeeded || write.process.failed_first_with(NO_MATCH) => {
                Ok(Write::Done)
            }
            write => Err(write.error("tofu failed to rewrite the state").into()),
        }
    }

    /// Fails unless the state can be read, and has the new encryption.
    pub(super) fn read_back(
        &self,
        workspace: &str,
        goal: &Goal,
        lock_timeout: Duration,
    ) -> Result<()> {
        let read = self.observe(workspace, &self.verifying(goal), &LIST, lock_timeout)?;
        if !read.process.succeeded {
            return Err(read.read_back_error().into());
        }
        let is_new = match goal {
            Goal::Key(new) => read.stored == new.metadata && matches!(read.method, Some((_, true))),
            Goal::Other(_) => read.stored.is_empty(),
        };
        Ok(is_new.then_some(()).ok_or(RekeyError::NotVerified)?)
    }

    /// The settings with which a rewritten state is read back.
    pub(super) fn verifying(&self, goal: &Goal) -> Encryption {
        match goal {
            Goal::Key(_) => self.encryption(Access::ReadOnly, Migration::None),
            Goal::Other(method) => {
                self.encryption(Access::ReadWrite, Migration::To(method.clone()))
            }
        }
    }
}
