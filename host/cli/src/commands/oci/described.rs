//! Loads an untrusted component and asks it to describe itself.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::grants::Grants;
use keyhost_policy::limits::Limits;
use keyhost_sandbox::component::{Contents, Refused, Request};
use tempfile::TempDir;

use crate::cli::Global;

/// A component in a private temporary directory, where it stays until it has been accepted.
pub(super) struct Staged {
    pub(super) path: PathBuf,
    _directory: TempDir,
}

impl Staged {
    pub(super) fn new(component: &[u8]) -> anyhow::Result<Self> {
        let directory = tempfile::tempdir().context("cannot create a temporary directory")?;
        let path = directory.path().join("component.wasm");
        fs::write(&path, component).context("cannot write a temporary file")?;
        Ok(Self {
            path,
            _directory: directory,
        })
    }
}

pub(super) struct Described {
    pub(super) contents: Contents,
    pub(super) descriptor: Descriptor,
}

impl Described {
    /// Runs `describe` in the sandbox, with no secrets and no reachable host. Errors call the
    /// component `name`, since `path` may be temporary.
    pub(super) fn load(
        global: &Global,
        path: &Path,
        name: &str,
        limits: &Limits,
    ) -> anyhow::Result<Self> {
        let request = Request {
            grants: Grants::to_look_at(),
            ..Request::new(path, None, limits)
        };
        let component = global.load_component(name, &request).map_err(|mut error| {
            if let Some(Refused::Interface(path, _) | Refused::Invalid(path, _)) =
                error.downcast_mut()
            {
                *path = name.into();
            }
            error
        })?;
        Ok(Self {
            descriptor: component
                .describe()
                .with_context(|| format!("{name} cannot be used"))?,
            contents: component.contents().clone(),
        })
    }

    /// The grants that its imports require, with a placeholder for the network host.
    pub(super) fn required_grants(&self) -> Grants {
        let interface = &self.contents.interface;
        let mut grants = Grants::to_look_at();
        grants.secrets = interface.imports_secrets();
        grants.storage = interface.imports_storage();
        if !interface.imports_network() {
            grants.network.clear();
        }
        grants
    }
}
