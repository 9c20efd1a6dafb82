//! The key providers of a configuration, and their caches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_policy::log::LogSink;
use keyhost_sandbox::component::cache::Cache as CompileCache;
use keyhost_secrets::sha256::Digest;

use super::cache::Cache;
use super::chain::Node;
use super::component::CheckedBlocks;
use super::derived::DerivedKeys;
use super::disclosure::Disclosed;
use super::native::NativeProvider;
use super::output::Output;
use super::provider::Response;
use super::registry::Registry;
use super::remote::RemoteKeys;
use super::team::Team;
use super::team::unlock::Unlocked;
use crate::callbacks::{Callbacks, Unattended};
use crate::error::Result;
use crate::loaded::{Components, Loaded};
use crate::recovery::RecoveryIdentity;

/// The key providers of one configuration. Threads can share them.
pub struct KeyProviders<'a> {
    pub(crate) config: &'a Config,
    pub(crate) components: Components<'a>,
    pub(crate) derived: DerivedKeys,
    pub(super) registry: Registry,
    pub(super) natives: Cache<Address, Arc<NativeProvider>>,
    pub(super) teams: Cache<Address, Arc<Team>>,
    pub(crate) unlocked: Unlocked,
    pub(super) allows_retired: bool,
    pub(super) checked_blocks: Arc<CheckedBlocks>,
    /// Responses to requests for stored keys, by fingerprint.
    responses: Cache<Digest, Arc<Response>>,
    pub(super) session_keys: Cache<Address, Output>,
    pub(super) disclosed: Arc<Disclosed>,
    /// Why this user cannot recover a provider's new keys.
    pub(super) encrypt_only: Mutex<BTreeMap<Address, String>>,
    pub(super) recovery_identity: Option<RecoveryIdentity>,
    pub(crate) remote: Option<Arc<dyn RemoteKeys>>,
    pub(super) callbacks: Arc<dyn Callbacks>,
    /// For each variable, whether its secret matches its source.
    pub(super) confirmations: Mutex<BTreeMap<String, std::result::Result<(), ConfigError>>>,
    /// Identifies the warnings that were already shown, so that none repeats.
    pub(super) warned: Mutex<BTreeSet<String>>,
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
            teams: Cache::default(),
            unlocked: Unlocked::default(),
            allows_retired: false,
            checked_blocks: Arc::default(),
            responses: Cache::default(),
            session_keys: Cache::default(),
            disclosed: Arc::default(),
            encrypt_only: Mutex::default(),
            recovery_identity: None,
            remote: None,
            callbacks: Arc::new(Unattended),
            confirmations: Mutex::default(),
            warned: Mutex::default(),
        }
    }

    /// Uses the native provider types of `registry` instead of the default ones.
    #[must_use]
    pub fn with_registry(self, registry: Registry) -> Self {
        Self { registry, ..self }
    }

    /// Decrypts states and plans with a [recovery](crate::recovery) identity. New keys still come
    /// from the key providers.
    #[must_use]
    pub fn with_recovery_identity(self, recovery_identity: Option<RecoveryIdentity>) -> Self {
        Self {
            recovery_identity,
            ..self
        }
    }

    /// Also decrypts data from the retired generations of a team key, and plans from any earlier
    /// one. A former member could have forged such data.
    #[must_use]
    pub fn allow_retired(self, allows_retired: bool) -> Self {
        Self {
            allows_retired,
            ..self
        }
    }

    /// Shares the unlocked team keys with other providers of the same user.
    #[doc(hidden)]
    #[must_use]
    pub fn with_unlocked(self, unlocked: Unlocked) -> Self {
        Self { unlocked, ..self }
    }

    /// Sets the user interface.
    #[must_use]
    pub fn with_callbacks(self, callbacks: Arc<dyn Callbacks>) -> Self {
        Self { callbacks, ..self }
    }

    /// Shares the unlocked team keys and the record of PBKDF2 salts with `other`. Both may use the
    /// same passphrase, so the rule of one iteration count per salt must span them.
    pub(crate) fn sharing_with(self, other: &KeyProviders<'_>) -> Self {
        Self {
            disclosed: Arc::clone(&other.disclosed),
            unlocked: other.unlocked.clone(),
            ..self
        }
    }

    /// Providers with the same settings for another configuration, without an agent or a cache.
    pub(crate) fn for_config<'b>(&self, config: &'b Config) -> KeyProviders<'b> {
        KeyProviders::new(
            config,
            CompileCache::none(),
            Arc::clone(&self.components.log),
        )
        .with_registry(self.registry.clone())
        .with_callbacks(Arc::clone(&self.callbacks))
        .sharing_with(self)
    }

    pub(crate) fn has_recovery_identity(&self) -> bool {
        self.recovery_identity.is_some()
    }

    pub(super) fn is_remote(&self) -> bool {
        self.remote
            .as_ref()
            .is_some_and(|remote| remote.is_available())
    }

    /// Loads the component of a block.
    pub(crate) fn load(&self, address: &Address) -> Result<Arc<Loaded>> {
        let configured = self.config.component(address)?;
        self.components.load(configured, address.plugin())
    }

    /// Requests a stored key from a provider, unless the response is cached.
    pub(super) fn cached_response(
        &self,
        node: &Node<'_>,
        fingerprints: &BTreeMap<Address, Digest>,
        provide: impl FnOnce() -> Result<Response>,
    ) -> Result<Arc<Response>> {
        if node.provider.reads_recovery_entry() {
            return provide().map(Arc::new);
        }
        let fingerprint = &fingerprints[&node.address];
        let response = self
            .responses
            .get_or_try_insert(fingerprint, || provide().map(Arc::new))?;
        if !response.key.is_small() {
            self.responses.remove(fingerprint);
        }
        Ok(response)
    }
}
