//! Keeps a state's old ciphertext before it moves to a passphrase that keyhost has seen only once.
//!
//! Nothing shows a typo in `KEYHOST_VAR_…` or `--var`, and the old key would no longer help. An
//! unencrypted state gets no copy, because that would be a leak of its own.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use keyhost_config::target::TargetName;
use keyhost_keys::error::{Error, RekeyError, Result, failure};
use keyhost_keys::migration::Migration;
use keyhost_secrets::env_path;
use keyhost_secrets::message::message;
use keyhost_states::envelope::{Envelope, identity_of_state};
use tempfile::NamedTempFile;

use super::locked_state::LockedState;
use super::snapshot::take_snapshot;
use super::spare_copy::SpareCopy;
use super::{Before, Goal, LIST};
use crate::agent::watch::Watch;
use crate::encryption::Access;
use crate::runner::module::Module;
use crate::state_resolution::resolver::Unit;

/// Below the user's data directory.
const COPIES: &str = "keyhost/states";

impl Module<'_> {
    /// Returns the path of the copy, if the state needs one. `local` is the state's file, if any.
    pub(super) fn keep_old_state(
        &self,
        unit: &Unit,
        goal: &Goal,
        before: &Before,
        local: Option<&LockedState>,
    ) -> Result<Option<PathBuf>> {
        let session = self.runner.agent().session(&unit.loaded);
        let providers = session.providers();
        let needs_copy = matches!(goal, Goal::Key(..))
            && !before.has_own_key
            && !before.is_unencrypted
            && providers
                .writer_of(&TargetName::State)
                .is_some_and(|address| providers.has_unconfirmed_passphrase(&address));
        if !needs_copy {
            return Ok(None);
        }

        let mut copy = new_file(unit).map_err(cannot_keep)?;
        match local {
            Some(state) => state.copy_to(copy.as_file_mut()).map_err(cannot_keep)?,
            None => self.download(&unit.workspace, copy.as_file_mut())?,
        }

        copy.as_file().sync_all().map_err(cannot_keep)?;
        let (_, path) = copy.keep().map_err(|error| cannot_keep(error.error))?;
        Ok(Some(path))
    }

    /// `tofu` prints only plaintext, but gives the ciphertext to the agent. With a method that it
    /// runs itself, it has to encrypt the state again.
    fn download(&self, workspace: &str, file: &mut File) -> Result<()> {
        let snapshot =
            take_snapshot(self, workspace, self.lock_timeout)?.ok_or(RekeyError::NotVerified)?;

        let run = || self.observe(workspace, &self.read_only(), &LIST, self.lock_timeout);
        let watches = &self.runner.agent().watches;
        let (read, watch) = watches.apply(&self.directory()?, workspace, Watch::Keep(None), run);
        let read = read?;

        if let Some(Watch::Keep(Some(encrypted_data))) = watch
            && read.process.succeeded
        {
            let envelope = Envelope {
                identity: Some(identity_of_state(snapshot.plaintext.expose())?),
                metadata: read.stored,
                encrypted_data,
            };
            return envelope.write(file).map_err(cannot_keep);
        }

        let method = self.runner.migration.method();
        let method = method.ok_or(RekeyError::NotVerified)?.clone();
        let encryption = self.encryption(Access::ReadWrite, Migration::To(method));
        let spare = SpareCopy::with_method(self, workspace, &snapshot, &encryption)?;
        File::open(spare.path())
            .and_then(|mut written| io::copy(&mut written, file))
            .map(drop)
            .map_err(cannot_keep)
    }
}

fn new_file(unit: &Unit) -> io::Result<NamedTempFile> {
    let module = unit.site.source();
    let directory = env_path::data_home()
        .ok_or_else(|| io::Error::other("HOME is not set"))?
        .join(COPIES)
        .join(module.trim_prefix("/"));

    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory)?;
    tempfile::Builder::new()
        .prefix(&format!("{}.", unit.workspace))
        .suffix(".old")
        .tempfile_in(directory)
}

fn cannot_keep(error: io::Error) -> Error {
    failure(message!(
        "cannot keep a copy of the state, in case the new passphrase has a typo",
        cause = error,
        help = "set XDG_DATA_HOME to a directory that you can write, or give the variable a `file` or `command`"
    ))
}
