//! The files of the local backend.

use std::fs::{self, File};
use std::io::{self, Write};
use std::iter;
use std::path::{Path, PathBuf};

use keyhost_config::{lookup, workspace};
use keyhost_secrets::file;

use super::backend::Backend;
use super::caller::canonical;
use super::error::shown;
use crate::error::{Result, failure};
use crate::keys::envelope::{Contents, is_encrypted};
use crate::keys::file::{Access, replace};
use crate::keys::key_provider::metadata::StoredMetadata;

/// The maximum size of a local state that keyhost examines, in bytes.
pub(crate) const MAXIMUM_SIZE: usize = 64 << 20;

impl Backend {
    /// The metadata of a workspace's state as `tofu` stored it, if it is local and encrypted.
    pub(crate) fn local_metadata(&self, workspace: &str) -> Option<StoredMetadata> {
        let bytes = file::read(&self.state_path(workspace)?, MAXIMUM_SIZE).ok()?;
        match Contents::of(bytes).ok()? {
            Contents::Encrypted(envelope) => Some(envelope.metadata),
            Contents::Plain(..) => None,
        }
    }

    /// Copies a workspace's local state to its backup file. `tofu` does that only if the contents
    /// change, and truncates the state before it encrypts.
    pub(crate) fn back_up_local_state(&self, workspace: &str) -> Result<()> {
        let Some(state) = self
            .state_path(workspace)
            .filter(|_| self.has_local_state(workspace))
        else {
            return Ok(());
        };
        let backup = state.with_added_extension("backup");
        let content = |writer: &mut dyn Write| io::copy(&mut File::open(&state)?, writer).map(drop);
        match replace(&backup, &content, Access::OwnerOnly) {
            Ok(_) => Ok(()),
            Err(error) => Err(failure(format!(
                "failed to back up the state to {}\n  {error}",
                shown(&backup)
            ))),
        }
    }

    /// The default workspace and those that have a local directory.
    pub(crate) fn local_workspaces(&self) -> Vec<String> {
        let others = self.workspace_directory().map(file_names);
        let default = iter::once(workspace::DEFAULT.to_owned());
        default.chain(others.into_iter().flatten()).collect()
    }

    /// Whether a workspace has a local state. An empty file does not count, because `tofu` leaves
    /// one when it moves a state to another backend.
    pub(crate) fn has_local_state(&self, workspace: &str) -> bool {
        let metadata = self.state_path(workspace).map(fs::metadata);
        metadata.is_some_and(|metadata| metadata.is_ok_and(|file| file.len() > 0))
    }

    /// The unencrypted backups of all workspaces, including those from before the module had this
    /// backend.
    pub(crate) fn unencrypted_backups(&self, module: &Path) -> Vec<PathBuf> {
        let mut backups = Vec::new();
        for backend in [&Self::implicit(&canonical(module)), self] {
            let workspaces = backend.local_workspaces().into_iter();
            for state in workspaces.filter_map(|name| backend.state_path(&name)) {
                let prefix = format!("{}.", state.file_name().unwrap_or_default().display());
                let names = file_names(state.parent().unwrap_or(module)).into_iter();
                let names =
                    names.filter(|name| name.starts_with(&prefix) && name.ends_with(".backup"));
                backups.extend(names.map(|name| lookup::relative(&state.with_file_name(name))));
            }
        }
        backups.sort();
        backups.dedup();
        backups.retain(|path| is_file_encrypted(path) == Some(false));
        backups
    }
}

/// Whether a file is encrypted, or `None` if it is not a readable state or plan.
pub(crate) fn is_file_encrypted(path: &Path) -> Option<bool> {
    is_encrypted(file::read(path, MAXIMUM_SIZE).ok()?).ok()
}

fn file_names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort();
    names
}
