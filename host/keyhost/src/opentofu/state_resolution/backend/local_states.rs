//! Finds and examines the state files and backups of the local backend.
//!
//! The default workspace's state is at the setting `path`, and any other's is
//! `WORKSPACE/terraform.tfstate` in `workspace_dir`. A remote backend has no such files, but its
//! module may still have backups from before it moved there.

use std::fs;
use std::path::{Path, PathBuf};

use keyhost_config::{lookup, workspace};
use keyhost_secrets::file;

use super::{Backend, STATE_FILE};
use crate::keys::envelope::{Contents, is_encrypted};
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::opentofu::state_resolution::unreadable::Unreadable;
use crate::paths::{canonical, is_absent};

/// The maximum size of a local state that keyhost examines, in bytes.
pub(crate) const MAXIMUM_STATE_SIZE: usize = 64 << 20;

impl Backend {
    /// The file of a workspace's state, if this is the local backend.
    pub(crate) fn state_path(&self, workspace: &str) -> Option<PathBuf> {
        if !self.is_local() {
            return None;
        }

        Some(match workspace {
            workspace::DEFAULT => self.text("path")?.into(),
            _ => self.workspace_directory()?.join(workspace).join(STATE_FILE),
        })
    }

    pub(crate) fn workspace_directory(&self) -> Option<&Path> {
        if !self.is_local() {
            return None;
        }
        self.text("workspace_dir").map(Path::new)
    }

    /// The metadata of a workspace's state as `tofu` stored it, if it is local and encrypted.
    pub(crate) fn local_metadata(&self, workspace: &str) -> Option<StoredMetadata> {
        envelope_metadata(&self.state_path(workspace)?)
    }

    /// The default workspace and those that have a local directory.
    pub(crate) fn local_workspaces(&self) -> Vec<String> {
        let mut names = vec![workspace::DEFAULT.to_owned()];
        if let Some(directory) = self.workspace_directory() {
            names.extend(file_names(directory));
        }
        names
    }

    /// Whether a workspace has a local state. An empty file does not count, because `tofu` leaves
    /// one when it moves a state to another backend. A path that cannot be examined may have one.
    pub(crate) fn has_local_state(&self, workspace: &str) -> bool {
        match self.state_path(workspace).map(fs::metadata) {
            Some(Ok(file)) => file.len() > 0,
            Some(Err(error)) => !is_absent(&error),
            None => false,
        }
    }

    /// The state files of the workspaces that [have one](Self::has_local_state).
    pub(crate) fn existing_local_states(&self) -> Vec<PathBuf> {
        self.local_workspaces()
            .iter()
            .filter(|name| self.has_local_state(name))
            .filter_map(|name| self.state_path(name))
            .collect()
    }

    /// The local states that cannot be read, and their directory if it cannot be listed.
    pub(crate) fn unreadable_states(&self) -> Vec<Unreadable> {
        self.local_workspaces()
            .iter()
            .filter_map(|name| self.state_path(name))
            .chain(self.workspace_directory().map(Path::to_owned))
            .filter_map(Unreadable::at)
            .collect()
    }

    pub(crate) fn unencrypted_backups(&self, module: &Path) -> Vec<PathBuf> {
        let mut backups = self.backups(module);
        backups.retain(|path| is_file_encrypted(path) == Some(false));
        backups
    }

    /// The backups of all workspaces, including those from before the module had this backend.
    pub(crate) fn backups(&self, module: &Path) -> Vec<PathBuf> {
        let mut backups = Vec::new();
        for backend in [&Self::implicit(&canonical(module)), self] {
            let workspaces = backend.local_workspaces().into_iter();
            for state in workspaces.filter_map(|name| backend.state_path(&name)) {
                let prefix = format!("{}.", state.file_name().unwrap_or_default().display());
                for name in file_names(state.parent().unwrap_or(module)) {
                    if name.starts_with(&prefix) && name.ends_with(".backup") {
                        backups.push(lookup::relative(&state.with_file_name(name)));
                    }
                }
            }
        }

        backups.sort();
        backups.dedup();
        backups
    }
}

/// Whether a file is encrypted, or `None` if it is not a readable state or plan.
pub(crate) fn is_file_encrypted(path: &Path) -> Option<bool> {
    is_encrypted(file::read(path, MAXIMUM_STATE_SIZE).ok()?).ok()
}

/// The metadata in a file's envelope, if it has one.
pub(crate) fn envelope_metadata(path: &Path) -> Option<StoredMetadata> {
    // A pipe can be read only once, and opening one may block.
    if !path.is_file() {
        return None;
    }

    match Contents::of(file::read(path, MAXIMUM_STATE_SIZE).ok()?).ok()? {
        Contents::Encrypted(envelope) => Some(envelope.metadata),
        Contents::Plain(..) => None,
    }
}

fn file_names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort();
    names
}
