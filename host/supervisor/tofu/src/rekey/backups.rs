//! Re-encrypts the backups that `tofu` keeps beside a local state.
//!
//! A backup has the secrets of its state, so whoever can read it has not lost access. It gets the
//! state's new key, if the keys that may read the state also read the backup. Other state files
//! may have any key, so `rekey` leaves them to the checks.

use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use keyhost_config::method::Method;
use keyhost_config::paths::shown;
use keyhost_config::target::TargetName;
use keyhost_keys::error::{Error, Result, failure};
use keyhost_keys::migration::OtherMethod;
use keyhost_keys::state::{Sealed, StateEncryption};
use keyhost_providers::output::Output;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::secret::Secret;
use keyhost_states::envelope::{Contents, Kind};
use keyhost_states::file::{Access, LockedFile, explain_failure};
use parking_lot::Mutex;

use super::Intent;
use super::local_copy::LocalCopy;
use super::locked_state::LockedState;
use crate::encryption::decryption_keys;
use crate::request::decrypt::decrypt_file;
use crate::runner::lock_wait::LockWait;
use crate::runner::module::Module;
use crate::state_resolution::backend::{MAXIMUM_STATE_SIZE, is_damage};
use crate::state_resolution::resolver::Unit;

/// Workspaces are rekeyed in parallel, and each may take the backups of all.
static ALL_BACKUPS: Mutex<()> = Mutex::new(());

impl Module<'_> {
    /// Call this once the unit's state is verified. Describes each backup that is left as it was.
    pub(super) fn rekey_backups(&self, unit: &Unit, intent: &Intent, key: &Output) -> Vec<Message> {
        let mut paths = unit.site.backend.backups_of(&unit.workspace);
        // An earlier backend or Terragrunt's cache may have left plaintext of any workspace.
        let takes_all = self.accepts_plaintext(unit) && !unit.loaded.config.depends_on_workspace();
        let _one_at_a_time = takes_all.then(|| ALL_BACKUPS.lock());
        if takes_all {
            paths.extend(unit.site.unencrypted_backups());
            paths.sort();
            paths.dedup();
        }

        let mut failures = Vec::new();
        for path in paths {
            if let Err(error) = self.rekey_backup(unit, intent, key, &path) {
                let message = message!("cannot rekey the backup {}", shown(&path), cause = error);
                failures.push(message.or_help(Some("delete it, or move it out of the module")));
            }
        }
        failures
    }

    fn rekey_backup(&self, unit: &Unit, intent: &Intent, key: &Output, path: &Path) -> Result<()> {
        let file = LockedFile::open(path).map_err(file_failure)?;
        let bytes = file.read(MAXIMUM_STATE_SIZE).map_err(file_failure)?;

        let plaintext = match Contents::of(bytes) {
            Ok(Contents::Plain(Kind::State, plaintext)) if self.accepts_plaintext(unit) => {
                plaintext
            }
            // A truncated backup still has most of its state.
            Err(error) if is_damage(&error) => return Err(error.into()),
            // The caller reports an unencrypted backup. Anything else is no state.
            Ok(Contents::Plain(..)) | Err(_) => return Ok(()),
            Ok(Contents::Encrypted(envelope)) => {
                let keys = decryption_keys(&self.read_only());
                match decrypt_file(self.runner.agent(), unit, keys, envelope) {
                    Some(backup) => backup.plaintext,
                    None => {
                        drop(file);
                        return self.rekey_with_tofu(unit, intent, path);
                    }
                }
            }
        };
        self.replace_backup(unit, key, &file, plaintext)
    }

    fn replace_backup(
        &self,
        unit: &Unit,
        key: &Output,
        file: &LockedFile,
        plaintext: Secret,
    ) -> Result<()> {
        let session = self.runner.agent().session(&unit.loaded);
        let target = session.config().target(&TargetName::State)?;
        let method = target.methods[0].clone();
        let mut sealed =
            StateEncryption::new(target, session.providers()).seal_state_with(plaintext, key)?;
        // Whatever reads the state must also read a restored backup.
        if let (Sealed::Envelope(envelope), Method::AesGcm { .. }) = (&mut sealed, &method.method) {
            envelope.metadata = self.stored_metadata(unit, &method, key);
        }

        let content = |writer: &mut dyn Write| sealed.write(writer);
        file.refuse_hard_links()
            .and_then(|()| file.replace(&content, Access::Kept(0o600)))
            .map(drop)
            .map_err(file_failure)
    }

    /// Only `tofu` can run the method of a migration from its own encryption.
    fn rekey_with_tofu(&self, unit: &Unit, intent: &Intent, path: &Path) -> Result<()> {
        let method = self.runner.migration.method();
        if !matches!(method, Some(OtherMethod::OpenTofu | OtherMethod::Module(_))) {
            return Err(failure("no key of the state decrypts it"));
        }

        let wait = LockWait::new(self, &unit.workspace, Duration::ZERO);
        if let Some(backup) = LockedState::open(path, wait)? {
            let copy = LocalCopy::new(self, &unit.workspace, &backup)?;
            self.rewrite_copy(&unit.workspace, copy, intent, Duration::ZERO, |_| Ok(()))?;
        }
        Ok(())
    }

    /// Encrypting a planted file would make it authentic, so plaintext needs the usual permission.
    fn accepts_plaintext(&self, unit: &Unit) -> bool {
        let session = self.runner.agent().session(&unit.loaded);
        let decision = session.providers().usual_decision(&TargetName::State);

        self.runner.migration.method() == Some(&OtherMethod::Unencrypted)
            || decision.is_ok_and(|decision| decision.accepts_plaintext())
    }
}

/// A backup that is merely locked, or on a full disk, must not get the advice to delete it.
fn file_failure(error: io::Error) -> Error {
    failure(explain_failure(&error))
}
