//! The work of `keyhost rekey` on one workspace, and what remains to be done after all of them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use keyhost_config::lookup::relative;
use keyhost_config::module::guard_files;
use keyhost_keys::error::Result;
use keyhost_keys::migration::Migration;
use keyhost_secrets::file;
use keyhost_secrets::message::Message;
use keyhost_states::envelope::is_encrypted;

use super::Rekeyed;
use crate::agent::take_changed_lists;
use crate::runner::module::Module;
use crate::safeguards::guard::missing_guard;
use crate::state_resolution::backend::MAXIMUM_STATE_SIZE;

/// The options of `keyhost rekey` that do not select the states or the keys.
pub struct RekeyCommand {
    /// Whether nothing is written.
    pub is_dry_run: bool,
    /// Whether the user has made sure that nobody else writes to a backend without locks.
    pub allows_unlocked: bool,
    /// Whether the command covers every workspace of its modules.
    pub covers_all_workspaces: bool,
    /// How long to wait for each lock.
    pub lock_timeout: Duration,
}

/// The result for one workspace.
pub struct RekeyOutcome {
    /// `None` if the workspace has no state.
    pub state: Option<Rekeyed>,
    /// Describes where the state is, or would be.
    pub location: String,
    /// The module's directory, if its state is now encrypted, but it lacks a guard file.
    pub unguarded: Option<PathBuf>,
    /// What the user has to deal with afterwards.
    pub leftovers: Leftovers,
}

/// The files that need the user's attention after a rekey.
#[derive(Default)]
pub struct Leftovers {
    /// The lists of states that have changed, and should be committed.
    pub changed_lists: BTreeSet<PathBuf>,
    /// The guard files of the modules that no longer use keyhost.
    pub guards: BTreeSet<PathBuf>,
    /// Copies of states with their old key, in case the new passphrase was mistyped.
    pub old_copies: Vec<PathBuf>,
    /// Describes each backup that keeps an earlier key.
    pub backup_failures: Vec<Message>,
    /// The backups that were unencrypted when their workspace was finished.
    backups: BTreeSet<PathBuf>,
}

impl RekeyCommand {
    /// Re-encrypts the state of one workspace, or tries that in a dry run.
    pub fn run(&self, module: &Module<'_>, workspace: &str) -> Result<RekeyOutcome> {
        if !self.allows_unlocked {
            module.require_locking()?;
        }

        let state = if self.is_dry_run {
            module.preview_rekey(workspace)?
        } else {
            module.rekey(workspace, self.lock_timeout)?
        };

        let mut outcome = RekeyOutcome {
            state,
            location: module.location(workspace),
            unguarded: None,
            leftovers: Leftovers::default(),
        };
        if !self.is_dry_run {
            self.find_leftovers(module, workspace, &mut outcome);
        }
        Ok(outcome)
    }

    fn find_leftovers(&self, module: &Module<'_>, workspace: &str, outcome: &mut RekeyOutcome) {
        let state = outcome.state.as_ref();
        let leftovers = &mut outcome.leftovers;
        leftovers.changed_lists = take_changed_lists(module.runner.agent());
        if let Some(state) = state {
            leftovers.backup_failures.clone_from(&state.backup_failures);
            leftovers.old_copies.extend(state.old_copy.clone());
        }

        if matches!(module.runner.migration, Migration::To(_)) {
            // A workspace that the command leaves out may still need the guard file.
            if state.is_some() && self.covers_all_workspaces {
                let guards = guard_files(module.location.site.source());
                leftovers
                    .guards
                    .extend(guards.iter().map(|path| relative(path)));
            }
            return;
        }

        // The configuration itself may leave the state unencrypted, and then its backups may be too.
        if state.is_some_and(|state| state.migrated_to.is_some()) {
            return;
        }
        leftovers.backups.extend(module.unencrypted_backups());
        outcome.unguarded = state.and_then(|_| missing_guard(module, workspace));
    }
}

impl Leftovers {
    /// Adds those of another workspace.
    pub fn extend(&mut self, other: Self) {
        self.changed_lists.extend(other.changed_lists);
        self.guards.extend(other.guards);
        self.old_copies.extend(other.old_copies);
        self.backup_failures.extend(other.backup_failures);
        self.backups.extend(other.backups);
    }

    /// The backups that are still unencrypted. A later workspace may have encrypted one that an earlier
    /// workspace has found.
    pub fn unencrypted_backups(&self) -> Vec<PathBuf> {
        let backups = self.backups.iter().filter(|path| !is_encrypted_file(path));
        backups.cloned().collect()
    }
}

fn is_encrypted_file(path: &Path) -> bool {
    file::read(path, MAXIMUM_STATE_SIZE).is_ok_and(|bytes| is_encrypted(bytes).unwrap_or(false))
}
