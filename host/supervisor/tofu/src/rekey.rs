//! Re-encrypts a state in its backend.
//!
//! `tofu state rm` with an address that matches nothing locks the state, reads it and saves it,
//! all in one process and without starting a provider. It writes an unchanged state if a fallback
//! decrypted it, which [`Access::Rewrite`] ensures.
//!
//! A rekey must change only the key, and never lose the state. So it has these steps:
//!
//! 1. Determine the [`Goal`]: the encryption that the state must get.
//! 2. Take a [snapshot], which fails if `tofu` would drop a field, and submit the write to the
//!    [rules](crate::rules), which release the new key.
//! 3. Have `tofu` write: to a [`LocalCopy`] of a file, or to a remote state with a [`SpareCopy`].
//! 4. Read the result back. Only then is the file replaced, or the spare copy deleted.
//! 5. Re-encrypt the state's [backups].
//!
//! A local state that the agent's keys decrypt needs no `tofu` for steps 2 to 4. See [`direct`].
//!
//! `tofu` gets its keys from keyhost's *agent*, which thereby sees which method decrypts the state,
//! and can refuse a write. A [`Unit`] is one state with its configuration.
//!
//! `state pull` followed by `state push` is not safe. No lock is held in between, and `push` skips
//! its serial check if the stored state is empty, so it would undo a concurrent `destroy`.

pub(super) mod command;

mod backups;
mod direct;
mod listing;
mod local_copy;
mod lock_info;
mod locked_state;
mod old_state;
mod snapshot;
mod spare_copy;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::decision::Key;
use keyhost_keys::error::rekey::{unconfirmed_write, unreadable_copy};
use keyhost_keys::error::{Error, RekeyError, Result, TofuError, failure};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::migration::{Migration, OtherMethod};
use keyhost_providers::context::context_changes;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_providers::output::Output;
use keyhost_secrets::crypto::random;
use keyhost_secrets::message::Message;
use keyhost_secrets::terminal;
use keyhost_team::Team;
use keyhost_team::readers::Readers;
use keyhost_team::versions::{MemberVersion, member_versions};

use super::agent::Session;
use super::agent::watch::Watch;
use super::encryption::{Access, Encryption};
use super::request::decrypt::Decrypted;
use super::request::direct_read::DirectRead;
use super::rules::write::{Destination, New, Old, OldKey, RekeyMode, RekeyedState, Write};
use super::rules::{self, admit};
use super::runner::first_keys::{FirstKeys, KeyDescription};
use super::runner::lock_wait::LockWait;
use super::runner::messages::NO_MATCH;
use super::runner::module::Module;
use super::state_resolution::loader::Loaded;
use super::state_resolution::resolver::Unit;
use local_copy::LocalCopy;
use locked_state::LockedState;
use snapshot::{Snapshot, take_snapshot};
use spare_copy::SpareCopy;

/// A rewrite is repeated because an apply can replace the state before it is verified.
const ATTEMPTS: usize = 3;

/// How often a rekey starts again because a file has changed. A token file that is renewed every
/// five minutes causes twelve restarts during an hour's wait for a lock.
const MAXIMUM_RESTARTS: usize = 16;

const LIST: [&str; 3] = ["state", "list", "-no-color"];

/// The result of re-encrypting a state.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Rekeyed {
    /// The readers that the old metadata listed.
    pub before: Readers,
    /// The readers of the new key.
    pub after: Readers,
    /// How the context changes, such as an `encryption_context`.
    pub context_changes: Vec<String>,
    /// The method that the state was moved to, if its key no longer comes from keyhost.
    pub migrated_to: Option<OtherMethod>,
    /// Whether the state's team key still accepts an earlier generation.
    pub needs_retire: bool,
    /// Whether the state has a team key, and the configuration has a fallback that accepts data
    /// from outside the team.
    pub has_forgeable_fallback: bool,
    /// Whether the state is known to have been unencrypted before.
    pub was_unencrypted: bool,
    /// The KMS key versions that the team's key file needs, which a rekey does not change.
    #[doc(hidden)]
    pub member_versions: Vec<MemberVersion>,
    /// Describes how the readers change.
    pub reader_changes: Vec<String>,
    /// Describes each backup of the state that keeps an earlier key.
    pub backup_failures: Vec<Message>,
    /// A copy of the state under its old key, in case the new passphrase was mistyped.
    pub old_copy: Option<PathBuf>,
}

/// The state that is being replaced.
struct Before {
    metadata: StoredMetadata,
    /// Whether the method that encrypts new states decrypted it.
    has_own_key: bool,
    is_unencrypted: bool,
    /// Where its [old ciphertext](old_state) is kept.
    copy: Option<PathBuf>,
}

impl Before {
    fn of_direct(state: &Decrypted) -> Self {
        Self {
            metadata: state.stored.clone(),
            has_own_key: state.is_primary,
            is_unencrypted: false,
            copy: None,
        }
    }

    fn of(snapshot: &Snapshot) -> Self {
        Self {
            metadata: snapshot.metadata.clone(),
            has_own_key: snapshot.has_own_key,
            is_unencrypted: !snapshot.may_be_encrypted,
            copy: None,
        }
    }

    fn as_old(&self) -> Old<'_> {
        if self.is_unencrypted {
            return Old::Unencrypted;
        }

        let key = if self.has_own_key {
            OldKey::Configured
        } else {
            OldKey::Other
        };
        let metadata = &self.metadata;
        Old::Encrypted { metadata, key }
    }
}

/// A rewrite that the rules have allowed.
struct Admitted {
    before: Before,
    /// The key of a [`Goal::Key`].
    key: Option<Output>,
}

/// A goal, and the configuration that it came from. The agent refuses the write if that
/// configuration is no longer the current one.
struct Intent {
    goal: Goal,
    loaded: Arc<Loaded>,
}

/// The encryption that the rewritten state must have.
enum Goal {
    /// Encryption with the new key of this provider, which has this metadata.
    Key(Address, StoredMetadata),
    /// No encryption, or a method whose key does not come from keyhost.
    Other(OtherMethod),
}

impl Goal {
    fn metadata(&self) -> StoredMetadata {
        match self {
            Self::Key(_, metadata) => metadata.clone(),
            Self::Other(_) => StoredMetadata::new(),
        }
    }

    fn as_new(&self) -> New {
        match self {
            Self::Key(address, _) => New::Key(address.clone()),
            Self::Other(OtherMethod::OpenTofu) => New::Exported,
            Self::Other(OtherMethod::Unencrypted) => New::Plaintext,
            Self::Other(_) => New::OtherMethod,
        }
    }

    fn team(&self, providers: &KeyProviders<'_>) -> Result<Option<Arc<Team>>> {
        match (self, providers.usual_decision(&TargetName::State)?.team) {
            (Self::Key(..), Some(address)) => Ok(Some(providers.teams().load(&address)?)),
            _ => Ok(None),
        }
    }
}

enum WriteOutcome {
    Done,
    NoState,
    /// The agent did not let `tofu` read the state, so nothing was written.
    Withheld,
}

impl Module<'_> {
    /// Re-encrypts the state of a workspace under the current configuration, or with the method of
    /// a [`Migration::To`]. Returns `None` if the workspace has no state.
    ///
    /// A state that looks current is rewritten too, because its metadata is not authenticated.
    ///
    /// # Errors
    /// If the state cannot be locked, decrypted or written, `tofu` would drop one of its fields, or
    /// this user could not decrypt the result. The state is then still readable, except after
    /// [`RekeyError::Unconfirmed`].
    pub fn rekey(&self, workspace: &str, lock_timeout: Duration) -> Result<Option<Rekeyed>> {
        let first_keys = self.runner.first_keys.clone().unwrap_or_default();
        let start = Instant::now();
        let mut replaced = None;
        let mut restarts = 0;
        loop {
            // A restart does not renew the timeout, but each `tofu` command of one round may wait
            // for all that remains.
            let waited = Duration::from_secs(start.elapsed().as_secs());
            let remaining = lock_timeout.saturating_sub(waited);
            let unit = self.unit(workspace)?;
            self.check_settings(&unit)?;

            // A missing state needs no key, so an error here counts only once a state is found.
            let intent = self.checked_intent(&unit, &first_keys);
            let result = match self.location.site.backend.state_path(workspace) {
                Some(state) => self.rekey_local(&unit, &state, intent, remaining),
                None => self.rekey_remote(&unit, intent, &mut replaced, remaining),
            };
            if let Ok(None) = result {
                self.accept_missing_state(workspace)?;
            }
            if let Ok(rekeyed) = &result {
                self.finish_workspace(workspace, rekeyed.as_ref())?;
            }
            // `Unconfirmed` names the spare copy of a state that may be damaged, so it is final.
            if let Ok(_) | Err(Error::Rekey(RekeyError::Unconfirmed { .. })) = result {
                return result;
            }

            let may_restart = restarts < MAXIMUM_RESTARTS && !terminal::is_interrupted();
            if !may_restart || !self.has_reloaded(&unit) {
                return result;
            }
            restarts += 1;
        }
    }

    /// Returns the result that [`Module::rekey`] would have, without locking or writing. It
    /// decrypts the state and creates the new key, but omits the checks that only guard the write.
    ///
    /// # Errors
    /// If the state cannot be decrypted, `tofu` would drop one of its fields or not encrypt it, or
    /// the new key cannot be created.
    pub fn preview_rekey(&self, workspace: &str) -> Result<Option<Rekeyed>> {
        self.check_settings(&self.unit(workspace)?)?;
        let migration = &self.runner.migration;
        let direct = match migration {
            Migration::To(_) => None,
            _ => self.read_directly(workspace, migration.clone()),
        };
        let before = match &direct {
            Some(DirectRead::NoState) => None,
            Some(DirectRead::State(state)) => Some(Before::of_direct(state)),
            None => take_snapshot(self, workspace, self.lock_timeout)?.map(|it| Before::of(&it)),
        };
        let Some(before) = before else {
            self.accept_missing_state(workspace)?;
            return Ok(None);
        };

        let unit = self.unit(workspace)?;
        let goal = self.goal(&unit)?;
        if direct.is_none() {
            self.require_encryption(workspace, &goal)?;
        }
        self.with_write(
            &unit,
            before.as_old(),
            goal.as_new(),
            RekeyMode::Preview,
            rules::check,
        )?;
        self.result(workspace, &goal, &before).map(Some)
    }

    /// Fails if the backend is known not to lock. Call it before [`Module::rekey`], which
    /// relies on the lock to keep a concurrent apply safe, unless the user has made sure that
    /// nobody is applying.
    pub fn require_locking(&self) -> Result<()> {
        match self.missing_lock_setting() {
            None => Ok(()),
            Some(setting) => Err(RekeyError::NoLocking(setting).into()),
        }
    }

    /// Fails if a leftover `TF_ENCRYPTION` replaces the configured key, or if an old passphrase has
    /// not been replaced. The rekey would then succeed without the change that the user intends.
    fn check_settings(&self, unit: &Unit) -> Result<()> {
        let agent = self.runner.agent();
        let session = agent.session(&unit.loaded);
        session.providers().check_overridden_method()?;
        agent.old_session(&session).map(drop)
    }

    /// Whether a file of the unit's configuration has changed, such as its key file or a token. A
    /// configuration that no longer loads has changed too, and the restart reports its error.
    fn has_reloaded(&self, unit: &Unit) -> bool {
        !self
            .unit(&unit.workspace)
            .is_ok_and(|current| Arc::ptr_eq(&current.loaded, &unit.loaded))
    }

    /// Replaces the file `state`, which stays locked until then.
    fn rekey_local(
        &self,
        unit: &Unit,
        state: &Path,
        intent: Result<Intent>,
        lock_timeout: Duration,
    ) -> Result<Option<Rekeyed>> {
        let workspace = &unit.workspace;
        let wait = LockWait::new(self, workspace, lock_timeout);
        let Some(original) = LockedState::open(state, wait)? else {
            return Ok(None);
        };
        let intent = intent?;

        let mut done = self.rekey_directly(unit, &original, &intent)?;
        if done.is_none() {
            let admit = |snapshot: &Snapshot| {
                let before = Before::of(snapshot);
                let mode = RekeyMode::ThroughTofu;
                self.prepare_write(unit, &intent.goal, before, mode, Some(&original))
            };
            let copy = LocalCopy::new(self, workspace, &original)?;
            done = self.rewrite_copy(workspace, copy, &intent, lock_timeout, admit)?;
        }

        drop(original);
        done.map(|Admitted { before, key }| self.finish(unit, &intent, &before, key.as_ref()))
            .transpose()
    }

    /// Has `tofu` rewrite the copy, if its snapshot passes `check`, and replaces the original.
    /// Returns the result of `check`.
    fn rewrite_copy<T>(
        &self,
        workspace: &str,
        copy: LocalCopy<'_, '_>,
        intent: &Intent,
        lock_timeout: Duration,
        check: impl FnOnce(&Snapshot) -> Result<T>,
    ) -> Result<Option<T>> {
        // `tofu` works on the copy, in a temporary module. The key is checked for the real one.
        let goal = &intent.goal;
        let module = &copy.module;
        let Some(snapshot) = take_snapshot(module, workspace, lock_timeout)? else {
            return Ok(None);
        };
        module.require_encryption(workspace, goal)?;
        let checked = check(&snapshot)?;

        // Ctrl-C can make `tofu` empty the copy, and the repeated command then finds no state.
        let write = module.write(workspace, intent, &snapshot, lock_timeout)?;
        if matches!(write, WriteOutcome::NoState) && terminal::is_interrupted() {
            return Err(failure(
                "tofu was interrupted, so the state was left unchanged",
            ));
        }

        // A copy that `tofu` left unchanged passes only if it has the goal's encryption already.
        module
            .read_back(workspace, goal, lock_timeout)
            .map_err(unreadable_copy)?;
        // A method that the module declares may depend on the directory in which it runs.
        copy.check_in_source(&self.verifying(goal))?;

        let is_plaintext = matches!(goal, Goal::Other(OtherMethod::Unencrypted));
        copy.commit(is_plaintext)?;
        Ok(Some(checked))
    }

    /// The last steps before a state is overwritten. `local` is the state's file, if it has one.
    fn prepare_write(
        &self,
        unit: &Unit,
        goal: &Goal,
        mut before: Before,
        mode: RekeyMode,
        local: Option<&LockedState>,
    ) -> Result<Admitted> {
        let key = self.with_write(unit, before.as_old(), goal.as_new(), mode, |write| {
            let permit = admit(write)?;
            match goal {
                Goal::Key(address, _) => permit.session_key(address).map(Some),
                Goal::Other(_) => Ok(None),
            }
        })?;

        before.copy = self.keep_old_state(unit, goal, &before, local)?;
        Ok(Admitted { before, key })
    }

    /// Describes the rewrite of a unit's state for the rules.
    fn with_write<T>(
        &self,
        unit: &Unit,
        old: Old<'_>,
        new: New,
        mode: RekeyMode,
        submit: impl FnOnce(&Write<'_>) -> Result<T>,
    ) -> Result<T> {
        let session = &self.runner.agent().session(&unit.loaded);
        let state = RekeyedState {
            module: self,
            unit,
            session,
            mode,
        };
        submit(&Write {
            providers: session.providers(),
            old,
            new,
            destination: Destination::Rekey(&state),
        })
    }

    /// The steps after a state has been verified. Its backups get its new `key`, if it has one.
    fn finish(
        &self,
        unit: &Unit,
        intent: &Intent,
        before: &Before,
        key: Option<&Output>,
    ) -> Result<Rekeyed> {
        Ok(Rekeyed {
            backup_failures: key.map_or_default(|key| self.rekey_backups(unit, intent, key)),
            ..self.result(&unit.workspace, &intent.goal, before)?
        })
    }

    /// Rewrites a state in place, and keeps a spare copy if it may have been damaged. The first
    /// write sets `replaced`, so that a repeated rekey still reports what has changed.
    fn rekey_remote(
        &self,
        unit: &Unit,
        intent: Result<Intent>,
        replaced: &mut Option<Before>,
        lock_timeout: Duration,
    ) -> Result<Option<Rekeyed>> {
        let workspace = &unit.workspace;
        let Some(mut snapshot) = take_snapshot(self, workspace, lock_timeout)? else {
            return Ok(None);
        };
        let intent = intent?;
        let goal = &intent.goal;
        self.require_encryption(workspace, goal)?;
        let Admitted { before: first, key } = self.prepare_write(
            unit,
            goal,
            Before::of(&snapshot),
            RekeyMode::ThroughTofu,
            None,
        )?;

        let mut attempts = 1;
        loop {
            // Dropping `spare` deletes the copy. The snapshot has just shown a readable state, so
            // that is safe as long as this attempt has written nothing.
            let spare = match &key {
                Some(key) => SpareCopy::with_key(&*self.session(workspace)?, &snapshot, key)?,
                None => SpareCopy::with_method(self, workspace, &snapshot, &self.verifying(goal))?,
            };

            let (error, may_retry) = match self.write(workspace, &intent, &snapshot, lock_timeout) {
                // This rekey has written nothing, so someone else has deleted the state.
                Ok(WriteOutcome::NoState) if replaced.is_none() => return Ok(None),
                // The backend may have lost the state through an earlier attempt's write.
                Ok(WriteOutcome::NoState) => (RekeyError::NotVerified.into(), true),
                Ok(WriteOutcome::Done) => {
                    let before = replaced.get_or_insert_with(|| Before {
                        copy: first.copy.clone(),
                        ..Before::of(&snapshot)
                    });
                    match self.read_back(workspace, goal, lock_timeout) {
                        Ok(()) => {
                            return self.finish(unit, &intent, before, key.as_ref()).map(Some);
                        }
                        Err(error) => (error, true),
                    }
                }
                // The state has changed since the snapshot, so a new snapshot may succeed.
                Ok(WriteOutcome::Withheld) => (RekeyError::NotVerified.into(), true),
                // With these two errors, `tofu` got no lock or no key, and so wrote nothing.
                Err(error @ Error::Tofu(TofuError::Locked { .. })) => return Err(error),
                Err(error @ Error::Rekey(RekeyError::ConfigurationChanged)) => return Err(error),
                Err(error) => (error, false),
            };

            // `tofu` may have written, so the copy may go only if the backend has a readable state,
            // old or new.
            snapshot = match take_snapshot(self, workspace, lock_timeout) {
                Ok(Some(current)) if may_retry && attempts < ATTEMPTS => current,
                Ok(Some(_)) => return Err(error),
                // Finding the fields that would be dropped took a successful read.
                Err(error @ Error::Rekey(RekeyError::DropsFields { .. })) => return Err(error),
                Ok(None) | Err(_) => {
                    let location = self.location(workspace);
                    return Err(unconfirmed_write(&error, &spare.keep(), location).into());
                }
            };
            attempts += 1;
        }
    }

    /// Determines the goal, and fails if the checkout has changed it since the command began.
    ///
    /// Someone may switch branches while many states are rekeyed. That can delete the unit's
    /// `keyhost.hcl`, select another key, or replace the team's key file. `first_keys` remembers
    /// what the earlier states got, so that the remaining ones do not get other readers.
    fn checked_intent(&self, unit: &Unit, first_keys: &FirstKeys) -> Result<Intent> {
        self.runner.agent().resolver.check_deleted_configs(unit)?;
        let goal = self.goal(unit)?;

        let session = self.runner.agent().session(&unit.loaded);
        let key = KeyDescription {
            attributes: session.providers().state_attributes(),
            metadata: goal.metadata(),
        };
        first_keys.check(&unit.loaded.variant, &key)?;

        let lookup = &self.runner.agent().resolver.lookup;
        let team = goal.team(session.providers())?;
        first_keys.check_key_file(lookup, team.as_deref())?;

        Ok(Intent {
            goal,
            loaded: Arc::clone(&unit.loaded),
        })
    }

    fn session(&self, workspace: &str) -> Result<Arc<Session>> {
        Ok(self.runner.agent().session(&self.unit(workspace)?.loaded))
    }

    fn result(&self, workspace: &str, goal: &Goal, before: &Before) -> Result<Rekeyed> {
        let after = goal.metadata();
        let migrated_to = match goal {
            Goal::Key(..) => None,
            Goal::Other(method) => Some(method.clone()),
        };

        let session = self.session(workspace)?;
        let providers = session.providers();
        let team = goal.team(providers)?;

        let old_readers = Readers::of(&before.metadata);
        let new_readers = Readers::of(&after);
        Ok(Rekeyed {
            reader_changes: providers.reader_changes(&old_readers, &new_readers),
            member_versions: team
                .as_ref()
                .map_or_default(|team| member_versions(team, providers, &self.runner.key_versions)),
            has_forgeable_fallback: team.is_some() && !providers.forgeable_fallbacks().is_empty(),
            needs_retire: team.is_some_and(|team| team.file.contents.accepted().next().is_some()),
            before: old_readers,
            after: new_readers,
            context_changes: context_changes(&before.metadata, &after),
            migrated_to,
            was_unencrypted: before.is_unencrypted,
            backup_failures: Vec::new(),
            old_copy: before.copy.clone(),
        })
    }

    /// Creates any new key here, before `tofu` takes the lock, because that may prompt the user.
    fn goal(&self, unit: &Unit) -> Result<Goal> {
        let agent = self.runner.agent();
        let migration = &self.runner.migration;
        let session = agent.session(&unit.loaded);
        let providers = session.providers();

        let named = match providers.decide(&TargetName::State, migration)?.writer() {
            Key::Own(named) if !matches!(named.method, Method::Unencrypted) => named.clone(),
            Key::Other(method) => return Ok(Goal::Other(method.clone())),
            Key::Own(_) => return Ok(Goal::Other(OtherMethod::Unencrypted)),
        };

        let address = named
            .method
            .key_provider()
            .ok_or_else(|| RekeyError::NoKeyProvider(named.address.clone()))?;
        // These refusals say more than the failure to create the key, or to decrypt the state, would.
        let new = New::Key(address.clone());
        self.with_write(unit, Old::Unread, new, RekeyMode::Preview, rules::check)?;

        let metadata = session.prepare_key(address)?;
        providers.require_own_access(address)?;
        Ok(Goal::Key(address.clone(), metadata))
    }

    /// Fails if the program has read the state without calling the agent, as Terraform does. It
    /// would write plaintext.
    fn require_encryption(&self, workspace: &str, goal: &Goal) -> Result<()> {
        match goal {
            Goal::Other(OtherMethod::Unencrypted) => Ok(()),
            _ => self.require_key_request(workspace),
        }
    }

    /// Has `tofu` rewrite the state. `snapshot` was read without the lock, so the agent withholds a
    /// state that has gained fields since. It also refuses a key from any other configuration than
    /// that of `intent`.
    fn write(
        &self,
        workspace: &str,
        intent: &Intent,
        snapshot: &Snapshot,
        lock_timeout: Duration,
    ) -> Result<WriteOutcome> {
        let migration = match &intent.goal {
            Goal::Key(..) => self.runner.migration.clone(),
            Goal::Other(method) => Migration::To(method.clone()),
        };
        let writing = self.encryption(Access::Rewrite, migration);

        let suffix = hex::encode(random::bytes(16).map_err(failure)?);
        let address = format!("keyhost_rekey.none_{suffix}");
        // The lock options override those of a `tofu` wrapper. `observe` does the waiting.
        let arguments = [
            "state",
            "rm",
            "-no-color",
            "-lock=true",
            "-lock-timeout=0s",
            &address,
        ];

        let watches = &self.runner.agent().watches;
        let watch = Watch::Allow {
            fields: snapshot.fields.clone(),
            loaded: Arc::clone(&intent.loaded),
        };
        let run = || self.observe(workspace, &writing, &arguments, lock_timeout);
        let (write, _) = watches.apply(&self.directory()?, workspace, watch, run);
        let write = write?;

        if write.refusals.changed_configuration {
            Err(RekeyError::ConfigurationChanged.into())
        } else if write.has_no_state() {
            Ok(WriteOutcome::NoState)
        } else if write.refusals.new_fields {
            Ok(WriteOutcome::Withheld)
        } else if write.process.succeeded || write.process.failed_first_with(NO_MATCH) {
            Ok(WriteOutcome::Done)
        } else {
            Err(write.error("tofu failed to rewrite the state").into())
        }
    }

    /// Fails unless the state can be read, and has the new encryption.
    fn read_back(&self, workspace: &str, goal: &Goal, lock_timeout: Duration) -> Result<()> {
        let read = self.observe(workspace, &self.verifying(goal), &LIST, lock_timeout)?;
        if !read.process.succeeded {
            return Err(read.read_back_error().into());
        }

        let is_new = match goal {
            Goal::Key(_, metadata) => {
                read.stored == *metadata && read.method.is_some_and(|(_, is_primary)| is_primary)
            }
            // The state must have none of keyhost's metadata left.
            Goal::Other(_) => read.stored.is_empty(),
        };
        if !is_new {
            return Err(RekeyError::NotVerified.into());
        }
        Ok(())
    }

    /// The settings with which a rewritten state is read back. The method that it should have is
    /// tried first: with `ReadOnly` that is the agent, and with `ReadWrite` the migration's method.
    fn verifying(&self, goal: &Goal) -> Encryption {
        match goal {
            Goal::Key(..) => self.encryption(Access::ReadOnly, Migration::None),
            Goal::Other(method) => {
                self.encryption(Access::ReadWrite, Migration::To(method.clone()))
            }
        }
    }
}
