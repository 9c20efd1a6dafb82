//! Re-encrypts a state in its backend.
//!
//! `tofu state rm` with an address that matches nothing locks the state, reads it and saves it,
//! all in one process and without starting a provider. It writes an unchanged state if a fallback
//! decrypted it, which [`Access::Rewrite`] ensures.
//!
//! `state pull` followed by `state push` is not safe. No lock is held in between, and `push` skips
//! its serial check if the stored state is empty, so it would undo a concurrent `destroy`.

use std::time::Duration;

use keyhost_config::target::TargetName;
use keyhost_secrets::crypto::random;

use super::migration::Access;
use super::module::Module;
use super::process::{NO_MATCH, NO_STATE};
use crate::agent::protocol::failure;
use crate::error::Result;
use crate::key_provider::metadata::StoredMetadata;
use crate::readers::Readers;

/// An apply can replace the state between writing and verifying it.
const ATTEMPTS: usize = 3;

/// A state that was read back with its new key.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Rekeyed {
    /// The readers that the old metadata listed.
    pub before: Readers,
    /// The readers of the new key.
    pub after: Readers,
}

impl Module<'_> {
    /// Re-encrypts the state of a workspace under the current configuration. Returns `None` if the
    /// workspace has no state.
    ///
    /// A state that looks current is rewritten too, because its metadata is not authenticated.
    ///
    /// # Errors
    /// If the state cannot be locked, decrypted or written, or this user could not decrypt the
    /// result.
    pub fn rekey(&self, workspace: &str, lock_timeout: Duration) -> Result<Option<Rekeyed>> {
        let new = self.new_metadata(workspace)?;
        let address = format!(
            "keyhost_rekey.none_{}",
            hex::encode(random::bytes(16).map_err(failure)?)
        );
        let timeout = format!("-lock-timeout={}ms", lock_timeout.as_millis());
        let arguments = ["rm", "-no-color", &timeout, &address];
        let mut before = None;
        for _ in 0..ATTEMPTS {
            let write = self.observe(workspace, Access::Rewrite, &self.migration, &arguments)?;
            if write.process.failed_with(NO_STATE) {
                return Ok(None);
            }
            if !write.process.succeeded && !write.process.failed_with(NO_MATCH) {
                return Err(write.failure.map_or_else(
                    || write.process.error("tofu failed to rewrite the state"),
                    failure,
                ));
            }
            let before = before.get_or_insert_with(|| Readers::of(&write.stored));
            let read = self.read(workspace)?;
            if read.stored == new && matches!(read.method, Some((_, true))) {
                return Ok(Some(Rekeyed {
                    before: before.clone(),
                    after: Readers::of(&new),
                }));
            }
        }
        Err(failure(
            "the backend did not return the state with its new key\nhelp: wait for other runs to finish, then try again",
        ))
    }

    /// Fails if the backend is known not to lock. Call it before [`Module::rekey`], which
    /// relies on the lock to keep a concurrent apply safe.
    pub fn require_locking(&self) -> Result<()> {
        match self.missing_lock_setting() {
            None => Ok(()),
            Some(setting) => Err(failure(format!(
                "the backend does not lock, so rekeying could overwrite a concurrent apply\nhelp: set `{setting}` in the backend block, or stop all other runs and pass --allow-unlocked"
            ))),
        }
    }

    /// Creates the key before `tofu` takes the lock, because that may prompt.
    fn new_metadata(&self, workspace: &str) -> Result<StoredMetadata> {
        let session = self.server.agent().module_in(&self.directory, workspace)?;
        let target = session.config().target(&TargetName::State)?;
        let primary = &target.methods[0];
        let address = primary.method.key_provider();
        let address =
            address.ok_or_else(|| failure(format!("{} has no key provider", primary.address)))?;
        let providers = session.providers();
        Ok(providers
            .confirmed(address, |address| providers.session_key(address))?
            .metadata)
    }
}
