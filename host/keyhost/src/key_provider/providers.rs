//! The key providers of a configuration, and their caches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_policy::log::LogSink;
use keyhost_sandbox::component::cache::Cache as CompileCache;
use keyhost_secrets::sha256::Digest;

use super::cache::Cache;
use super::component::Accepted;
use super::derived::DerivedKeys;
use super::disclosure::Disclosed;
use super::native::NativeProvider;
use super::output::Output;
use super::provider::Response;
use super::registry::Registry;
use crate::error::Result;
use crate::loaded::{Components, Loaded};
use crate::run::Run;

/// The key providers of one configuration, for any number of threads.
pub struct KeyProviders<'a> {
    pub(crate) config: &'a Config,
    pub(crate) components: Components<'a>,
    pub(crate) derived: DerivedKeys,
    pub(super) registry: Registry,
    pub(super) natives: Cache<Address, Arc<NativeProvider>>,
    pub(super) accepted: Arc<Accepted>,
    /// Responses to requests for stored keys, by fingerprint.
    responses: Cache<Digest, Arc<Response>>,
    pub(super) session_keys: Cache<Address, Output>,
    pub(super) disclosed: Disclosed,
    /// Why this user cannot recover a provider's new keys.
    pub(super) encrypt_only: Mutex<BTreeMap<Address, String>>,
    pub(super) run: Option<Run>,
    /// The variables whose secrets can be read again.
    pub(super) confirmed: Mutex<BTreeSet<String>>,
}

impl<'a> KeyProviders<'a> {
    /// The key providers of a configuration.
    pub fn new(config: &'a Config, cache: CompileCache, log: Arc<dyn LogSink>) -> Self {
        Self {
            config,
            components: Components::new(config, cache, log),
            derived: DerivedKeys::default(),
            registry: Registry::default(),
            natives: Cache::default(),
            accepted: Arc::default(),
            responses: Cache::default(),
            session_keys: Cache::default(),
            disclosed: Disclosed::default(),
            encrypt_only: Mutex::default(),
            run: None,
            confirmed: Mutex::default(),
        }
    }

    /// Uses the native provider types of `registry` instead of the default ones.
    #[must_use]
    pub fn with_registry(self, registry: Registry) -> Self {
        Self { registry, ..self }
    }

    /// Has a run make the keys, as long as it is there.
    #[must_use]
    pub fn within(self, run: Option<Run>) -> Self {
        Self { run, ..self }
    }

    /// The component of a block, loaded.
    pub(crate) fn load(&self, address: &Address) -> Result<Arc<Loaded>> {
        let configured = self.config.component(address)?;
        self.components.load(configured, address.plugin())
    }

    /// Asks a provider for a stored key, unless it has answered the same request before.
    pub(super) fn cached_response(
        &self,
        fingerprint: &Digest,
        provide: impl FnOnce() -> Result<Response>,
    ) -> Result<Arc<Response>> {
        let response = self
            .responses
            .get_or_try_insert(fingerprint, || provide().map(Arc::new))?;
        if !response.key.is_small() {
            self.responses.remove(fingerprint);
        }
        Ok(response)
    }
}
