//! One loaded configuration with its keys.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::error::{Error, Result, UnitError};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_providers::metadata::StoredMetadata;
use parking_lot::Mutex;

use crate::state_resolution::loader::Loaded;

self_cell::self_cell!(
    struct Cell {
        owner: Arc<Loaded>,
        #[covariant]
        dependent: KeyProviders,
    }
);

/// A configuration, evaluated for one workspace, and its key providers.
pub struct Session {
    cell: Cell,
    /// Errors held back so that `tofu` goes on to its fallbacks. The last fallback reports them
    /// without a second prompt or KMS request.
    pub(crate) deferred: Mutex<BTreeMap<Address, (StoredMetadata, Error)>>,
    /// The cached results of `check_given_secrets`, by variable name: the error that forbids
    /// encrypting with the supplied value, or `None` if the value may be used.
    pub(super) given_secrets: Mutex<BTreeMap<String, Option<UnitError>>>,
    /// The cached result of `old_session`.
    pub(super) old: Mutex<Option<Arc<Session>>>,
}

impl Session {
    pub(super) fn new(
        loaded: Arc<Loaded>,
        providers: impl FnOnce(&Config) -> KeyProviders<'_>,
    ) -> Self {
        Self {
            cell: Cell::new(loaded, |loaded| providers(&loaded.config)),
            deferred: Mutex::default(),
            given_secrets: Mutex::default(),
            old: Mutex::default(),
        }
    }

    pub(crate) fn loaded(&self) -> &Arc<Loaded> {
        self.cell.borrow_owner()
    }

    pub(crate) fn identity(&self) -> &Path {
        &self.loaded().variant.identity
    }

    /// The path of the configuration.
    pub fn path(&self) -> &Path {
        &self.loaded().path
    }

    /// The configuration.
    pub fn config(&self) -> &Config {
        &self.loaded().config
    }

    /// The configuration's key providers, which cache keys between requests.
    pub fn providers(&self) -> &KeyProviders<'_> {
        self.cell.borrow_dependent()
    }

    /// Creates the provider's key for new data, unless it exists, and returns only its metadata.
    pub(crate) fn prepare_key(&self, address: &Address) -> Result<StoredMetadata> {
        let providers = self.providers();
        providers
            .confirmed(address, |address| providers.new_metadata(address))
            .map_err(|error| providers.explain_failed_write(error))
    }

    /// Whether the configuration has a `state` or `plan` target.
    pub fn has_targets(&self) -> bool {
        self.loaded().has_targets()
    }

    /// Whether a team key encrypts the configuration's states.
    pub(crate) fn has_team(&self) -> bool {
        self.providers()
            .teams()
            .team_of(&TargetName::State)
            .is_some()
    }
}
