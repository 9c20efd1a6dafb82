//! Loads an untrusted component and asks it to describe itself.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use keyhost::key_provider::kms::KmsComponent;
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::grants::Grants;
use keyhost_policy::limits::Limits;
use keyhost_sandbox::component::{Contents, Refused, Request};
use keyhost_sandbox::plugins::component::Component;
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

    /// Saves the component's case file beside it, and returns the path.
    pub(super) fn save_cases(&self, cases: &[u8]) -> anyhow::Result<PathBuf> {
        let path = self.path.with_extension("compliance.toml");
        fs::write(&path, cases).context("cannot write a temporary file")?;
        Ok(path)
    }
}

pub(super) struct Described {
    pub(super) contents: Contents,
    pub(super) descriptor: Descriptor,
    component: Component,
}

impl Described {
    /// Runs `describe` in the sandbox, with no secrets and no reachable network host. Errors refer
    /// to the component as `name`, because `path` may be temporary.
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
            component,
        })
    }

    /// The component as a KMS component, if it is a valid one.
    pub(super) fn kms(&self) -> Option<KmsComponent> {
        let component = Some(&self.component).filter(|component| component.is_kms())?;
        KmsComponent::new(component, &self.descriptor).ok()
    }

    /// The grants that the component's imports require, with a placeholder for the network host.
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
