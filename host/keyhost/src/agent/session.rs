//! One loaded configuration with its keys.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;

use super::protocol::identity;
use crate::error::Error;
use crate::key_provider::KeyProviders;
use crate::key_provider::metadata::StoredMetadata;

self_cell::self_cell!(
    struct Loaded {
        owner: Config,
        #[covariant]
        dependent: KeyProviders,
    }
);

/// A configuration, evaluated for one workspace, and its key providers.
pub struct Session {
    path: PathBuf,
    pub(crate) identity: PathBuf,
    loaded: Loaded,
    /// Errors held back so that `tofu` goes on to its fallbacks. The last fallback reports them
    /// without a second prompt or KMS request.
    pub(super) deferred: Mutex<BTreeMap<Address, (StoredMetadata, Error)>>,
}

impl Session {
    pub(super) fn new(
        path: &Path,
        config: Config,
        providers: impl FnOnce(&Config) -> KeyProviders<'_>,
    ) -> Self {
        Self {
            path: path.to_owned(),
            identity: identity(path),
            loaded: Loaded::new(config, providers),
            deferred: Mutex::default(),
        }
    }

    /// The path of the configuration.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The configuration.
    pub fn config(&self) -> &Config {
        self.loaded.borrow_owner()
    }

    /// Its key providers, which cache every key.
    pub fn providers(&self) -> &KeyProviders<'_> {
        self.loaded.borrow_dependent()
    }

    /// Whether it has a `state` or `plan` target.
    pub fn has_targets(&self) -> bool {
        [TargetName::State, TargetName::Plan]
            .iter()
            .any(|name| self.config().has_target(name))
    }

    /// The target to use when `tofu` asks for `name`. A missing one defaults to `state`.
    pub(crate) fn target_or_state(&self, name: &TargetName) -> TargetName {
        match self.config().has_target(name) {
            true => name.clone(),
            false => TargetName::State,
        }
    }
}
