//! Lets `tofu` rewrite a copy of a local state, which then replaces the state atomically.
//!
//! `tofu` truncates a local state before it encrypts, and makes no backup if the contents are
//! unchanged. Any failure in between would destroy the only copy.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use keyhost_secrets::message::{Explain, message};

use crate::error::{Result, TofuError};
use crate::keys::file::{Access, LockedFile};
use crate::opentofu::encryption::Encryption;
use crate::opentofu::runner::lock_wait::LockWait;
use crate::opentofu::runner::module::Module;
use crate::paths::shown;

const LOCK_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A locked local state and its copy. Dropping it deletes the copy and releases the lock.
pub(crate) struct LocalCopy<'m, 'a> {
    /// The scratch module whose state is the copy.
    pub(crate) module: Module<'a>,
    path: PathBuf,
    source: &'m Module<'a>,
    workspace: &'m str,
    original: LockedFile,
    /// The original's path, for messages.
    name: String,
}

impl<'m, 'a> LocalCopy<'m, 'a> {
    /// Locks and copies `state`, the file of a workspace of `source`. Returns `None` if the file is
    /// missing or empty, which `tofu` treats as no state.
    pub(crate) fn new(
        source: &'m Module<'a>,
        workspace: &'m str,
        state: &Path,
        lock_timeout: Duration,
    ) -> Result<Option<Self>> {
        let wait = LockWait::new(source, workspace, lock_timeout);
        let Some(original) = lock(state, wait)?.filter(|file| !file.is_empty()) else {
            return Ok(None);
        };

        let module = source.with_temporary_backend()?;
        let path = module
            .location
            .site
            .backend
            .state_path(workspace)
            .unwrap_or_default();
        fs::create_dir_all(path.parent().unwrap_or(&path))
            .and_then(|()| original.copy_to(&mut File::create_new(&path)?))
            .map_err(TofuError::temporary)?;

        Ok(Some(Self {
            module,
            path,
            source,
            workspace,
            original,
            name: shown(state),
        }))
    }

    /// Fails unless the real module can read the copy. A method of the module may depend on the
    /// directory in which it runs, so a read in the scratch module does not prove that.
    pub(crate) fn check_in_source(&self, encryption: &Encryption) -> Result<()> {
        if !self.source.runs_in_place() {
            return Ok(());
        }

        let state = format!("-state={}", self.path.display());
        let list = ["state", "list", "-no-color", &state];
        let read = self
            .source
            .observe(self.workspace, encryption, &list, Duration::ZERO)?;
        if !read.process.succeeded {
            return Err(read
                .process
                .error("tofu failed to read the rewritten state in the module")
                .into());
        }
        Ok(())
    }

    /// Replaces the state with the copy.
    pub(crate) fn commit(self, is_plaintext: bool) -> Result<()> {
        let original = &self.original;
        let name = &self.name;

        let content =
            |writer: &mut dyn Write| io::copy(&mut File::open(&self.path)?, writer).map(drop);
        let access = if is_plaintext {
            Access::OwnerOnly
        } else {
            Access::Kept(0o600)
        };
        let warnings = original
            .refuse_hard_links()
            .and_then(|()| original.replace(&content, access))
            .map_err(|error| failed("failed to replace the state", name, &error))?;

        let agent = self.source.runner.agent();
        for warning in warnings {
            agent.warn(&message!("{name} ", then = warning));
        }
        Ok(())
    }
}

/// Waits for the lock on a state. Returns `None` if the file does not exist.
fn lock(state: &Path, mut wait: LockWait<'_>) -> Result<Option<LockedFile>> {
    const SUMMARY: &str = "failed to lock the state";

    loop {
        match LockedFile::try_open_exclusive(state) {
            Ok(Some(file)) => return Ok(Some(file)),
            Ok(None) if wait.pause(LOCK_RETRY_DELAY) => {}
            Ok(None) => {
                return Err(TofuError::Locked {
                    summary: SUMMARY,
                    diagnostic: format!("another process has locked {}", shown(state)),
                }
                .into());
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed(SUMMARY, &shown(state), &error).into()),
        }
    }
}

fn failed(summary: &'static str, name: &str, error: &io::Error) -> TofuError {
    let cause = message!(
        "{name}: ",
        then = error.explain().without_help(),
        help = "keyhost did not change the state; run the command again"
    );
    TofuError::failed(summary, cause)
}
