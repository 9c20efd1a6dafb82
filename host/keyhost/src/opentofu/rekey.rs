//! Re-encrypts a state in its backend.
//!
//! `tofu state rm` with an address that matches nothing locks the state, reads it and saves it,
//! all in one process and without starting a provider. It writes an unchanged state if a fallback
//! decrypted it, which [`Access::Rewrite`] ensures. For a local state, it works on a
//! [`LocalCopy`].
//!
//! `state pull` followed by `state push` is not safe. No lock is held in between, and `push` skips
//! its serial check if the stored state is empty, so it would undo a concurrent `destroy`.

use std::path::Path;
use std::time::Duration;

use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_secrets::crypto::random;

use crate::error::{Result, failure};
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::team::Team;
use crate::keys::readers::Readers;
use crate::keys::state::fallbacks;
use crate::opentofu::agent::checks::check_own_block;
use crate::opentofu::tofu::local_copy::LocalCopy;
use crate::opentofu::tofu::messages::NO_MATCH;
use crate::opentofu::tofu::{Access, Encryption, Migration, Module, OtherMethod, is_unencrypted};

/// The maximum number of attempts to rewrite a state. More than one may be needed, because an apply
/// can replace the state between the write and its verification.
const ATTEMPTS: usize = 3;

const LIST: [&str; 3] = ["state", "list", "-no-color"];

/// The result of re-encrypting a state.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Rekeyed {
    /// The readers that the old metadata listed.
    pub before: Readers,
    /// The readers of the new key.
    pub after: Readers,
    /// The method that the state was moved to, if its key no longer comes from keyhost.
    pub migrated_to: Option<OtherMethod>,
    /// Whether the state's team key still accepts an earlier generation.
    pub needs_retire: bool,
    /// Whether the state has a team key, and the configuration has a fallback that accepts data
    /// from outside the team.
    pub has_forgeable_fallback: bool,
}

/// A state cannot be re-encrypted safely.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RekeyError {
    /// The backend's locking is off. The string names the setting that turns it on.
    #[error(
        "the backend does not lock, so rekeying could overwrite a concurrent apply\nhelp: set `{0}` in the backend block, or stop all other runs and pass --allow-unlocked"
    )]
    NoLocking(&'static str),
    /// The state's primary method has no key provider.
    #[error("{0} has no key provider\nhelp: use an `aes_gcm` method with a key provider")]
    NoKeyProvider(String),
    /// The state that was read back is not the one that was written.
    #[error(
        "the backend did not return the state with its new key\nhelp: wait for other runs to finish, then try again"
    )]
    NotVerified,
}

/// The encryption that the rewritten state must have.
enum Goal {
    /// Encryption with the keyhost key that has this metadata.
    Key(StoredMetadata),
    Other(OtherMethod),
}

impl Module<'_> {
    /// Re-encrypts the state of a workspace under the current configuration, or with the method of
    /// a [`Migration::To`]. Returns `None` if the workspace has no state.
    ///
    /// A state that looks current is rewritten too, because its metadata is not authenticated.
    ///
    /// # Errors
    /// If the state cannot be locked, decrypted or written, or this user could not decrypt the
    /// result. A local state is then unchanged.
    pub fn rekey(&self, workspace: &str, lock_timeout: Duration) -> Result<Option<Rekeyed>> {
        let goal = self.goal(workspace);
        // Opening a missing state for writing can create it, so a state that may be missing is read
        // first. A missing state needs no key, so an error in `goal` is returned only after that
        // read.
        let may_create = self
            .unlisted_workspaces()
            .iter()
            .any(|name| name == workspace)
            || workspace == workspace::DEFAULT
                && self.location.site.backend.creates_default_state();
        // Also read first when migrating to another method. The write may then request no key, so
        // only this read shows that `tofu` calls the agent.
        if (may_create || !matches!(goal, Ok(Goal::Key(_))))
            && self
                .observe(workspace, &self.read_only(), &LIST, lock_timeout)?
                .has_no_state()
        {
            return Ok(None);
        }
        let goal = goal?;
        let before = match self.location.site.backend.state_path(workspace) {
            Some(state) => self.rewrite_local(workspace, &state, &goal, lock_timeout)?,
            None => self.rewrite(self, workspace, &goal, lock_timeout)?,
        };
        (before.map(|before| self.result(workspace, &goal, before))).transpose()
    }

    /// Like [`Module::rewrite`], but leaves the file `state` untouched until a rewritten copy has
    /// been read back.
    fn rewrite_local(
        &self,
        workspace: &str,
        state: &Path,
        goal: &Goal,
        lock_timeout: Duration,
    ) -> Result<Option<Readers>> {
        let Some(copy) = LocalCopy::new(self, workspace, state, lock_timeout)? else {
            return Ok(None);
        };
        let before = self.rewrite(&copy.module, workspace, goal, lock_timeout)?;
        // The copy had a state, so only a failed write can have left none.
        let before = before.ok_or(RekeyError::NotVerified)?;
        copy.check_in_source(&self.verifying(goal))?;
        copy.commit(matches!(goal, Goal::Other(OtherMethod::Unencrypted)))?;
        Ok(Some(before))
    }

    /// Has `tofu` rewrite the state in `target`, which is this module or has a copy of its state,
    /// and reads it back. Returns the previous readers, or `None` if there is no state.
    fn rewrite(
        &self,
        target: &Module<'_>,
        workspace: &str,
        goal: &Goal,
        lock_timeout: Duration,
    ) -> Result<Option<Readers>> {
        let verifying = self.verifying(goal);
        let writing = match goal {
            Goal::Key(_) => self.encryption(Access::Rewrite, self.runner.migration.clone()),
            Goal::Other(_) => verifying.clone(),
        };
        let address = hex::encode(random::bytes(16).map_err(failure)?);
        let address = format!("keyhost_rekey.none_{address}");
        let timeout = format!("-lock-timeout={}ms", lock_timeout.as_millis());
        let arguments = ["state", "rm", "-no-color", &timeout, &address];
        let mut before = None;
        for _ in 0..ATTEMPTS {
            let write = target.observe(workspace, &writing, &arguments, lock_timeout)?;
            if write.has_no_state() {
                return Ok(None);
            }
            if !write.process.succeeded && !write.process.failed_with(NO_MATCH) {
                return Err(write.error("tofu failed to rewrite the state").into());
            }
            if !matches!(goal, Goal::Other(OtherMethod::Unencrypted)) {
                (target.require_key_request(workspace))
                    .or_else(|_| self.require_key_request(workspace))?;
            }
            before.get_or_insert_with(|| Readers::of(&write.stored));
            let read = target.observe(workspace, &verifying, &LIST, lock_timeout)?;
            let is_verified = match goal {
                Goal::Key(new) => read.stored == *new && matches!(read.method, Some((_, true))),
                Goal::Other(_) => read.process.succeeded && read.stored.is_empty(),
            };
            if is_verified {
                return Ok(before);
            }
        }
        Err(RekeyError::NotVerified.into())
    }

    /// The settings with which a rewritten state is read back.
    fn verifying(&self, goal: &Goal) -> Encryption {
        match goal {
            Goal::Key(_) => self.encryption(Access::ReadOnly, Migration::None),
            Goal::Other(method) => {
                self.encryption(Access::ReadWrite, Migration::To(method.clone()))
            }
        }
    }

    /// Returns the same result as [`Module::rekey`], without locking or writing. It decrypts the
    /// state and creates the new key.
    ///
    /// # Errors
    /// If the state cannot be decrypted or the new key cannot be created.
    pub fn preview_rekey(&self, workspace: &str) -> Result<Option<Rekeyed>> {
        let read = self.read(workspace, &self.read_only())?;
        if read.has_no_state() {
            return Ok(None);
        }
        let goal = self.goal(workspace)?;
        if !read.process.succeeded {
            return Err(read.error("tofu failed to read the state").into());
        }
        (self.result(workspace, &goal, Readers::of(&read.stored))).map(Some)
    }

    /// Fails if the backend is known not to lock. Call it before [`Module::rekey`], which
    /// relies on the lock to keep a concurrent apply safe.
    pub fn require_locking(&self) -> Result<()> {
        match self.missing_lock_setting() {
            None => Ok(()),
            Some(setting) => Err(RekeyError::NoLocking(setting).into()),
        }
    }

    fn result(&self, workspace: &str, goal: &Goal, before: Readers) -> Result<Rekeyed> {
        let (after, migrated_to) = match goal {
            Goal::Key(metadata) => (Readers::of(metadata), None),
            Goal::Other(method) => (Readers::default(), Some(method.clone())),
        };
        let session = self.runner.agent().session(&self.unit(workspace)?.loaded);
        let providers = session.providers();
        let team = (providers.blocks.team_of(&TargetName::State)).filter(|_| migrated_to.is_none());
        let team = team
            .map(|address| Team::load(providers, &address))
            .transpose()?;
        Ok(Rekeyed {
            has_forgeable_fallback: team.is_some()
                && fallbacks::forgeable(providers).is_ok_and(|found| !found.is_empty()),
            needs_retire: team.is_some_and(|it| it.file.contents.accepted().next().is_some()),
            before,
            after,
            migrated_to,
        })
    }

    /// Determines the encryption that the state must get. A new key is created here, before `tofu`
    /// takes the lock, because creating it may prompt the user.
    fn goal(&self, workspace: &str) -> Result<Goal> {
        let (agent, migration, unit) = (
            self.runner.agent(),
            &self.runner.migration,
            self.unit(workspace)?,
        );
        let session = agent.session(&unit.loaded);
        if let Migration::To(method) = migration {
            return Ok(Goal::Other(method.clone()));
        }
        if is_unencrypted(session.config(), &TargetName::State) {
            return Ok(Goal::Other(OtherMethod::Unencrypted));
        }
        let primary = session
            .config()
            .target(&TargetName::State)?
            .methods
            .remove(0);
        let address = primary.method.key_provider();
        let address = address.ok_or_else(|| RekeyError::NoKeyProvider(primary.address.clone()))?;
        if migration.keeps_own_block() {
            check_own_block(&unit, address, None)?;
        }
        Ok(Goal::Key(agent.encryption_key(&session, address)?.metadata))
    }
}
