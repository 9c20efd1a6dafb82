//! The key providers of a configuration. Their operations are in `new_key`, `stored_key` and
//! `confirm`.

use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_policy::log::LogSink;
use keyhost_sandbox::component::cache::Cache;

use super::chain::{Chain, Node};
use super::key_cache::KeyCache;
use super::registry::Registry;
use super::remote::RemoteKeys;
use super::resolve::ProviderBlocks;
use super::team::unlock::Unlocked;
use super::team::{TeamProvider, Teams};
use super::user::User;
use crate::error::Result;
use crate::keys::callbacks::Callbacks;
use crate::keys::loaded::Components;
use crate::keys::recovery::RecoveryIdentity;

/// The key providers of one configuration. Threads can share them.
pub struct KeyProviders<'a> {
    pub(crate) config: &'a Config,
    pub(crate) blocks: ProviderBlocks<'a>,
    pub(crate) keys: KeyCache,
    pub(crate) teams: Teams,
    pub(crate) user: User,
    /// If set, stored keys are decrypted with this identity, not with the key providers.
    pub(super) recovery_identity: Option<RecoveryIdentity>,
    /// The agent, which is asked before any provider.
    pub(crate) remote: Option<Arc<dyn RemoteKeys>>,
}

impl<'a> KeyProviders<'a> {
    /// The key providers of a configuration.
    pub fn new(config: &'a Config, cache: Cache, log: Arc<dyn LogSink>) -> Self {
        Self {
            config,
            blocks: ProviderBlocks::new(config, Components::new(config, cache, log)),
            keys: KeyCache::default(),
            teams: Teams::default(),
            user: User::default(),
            recovery_identity: None,
            remote: None,
        }
    }

    /// Uses the native provider types of `registry` instead of the default ones.
    #[must_use]
    pub fn with_registry(mut self, registry: Registry) -> Self {
        self.blocks.registry = registry;
        self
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

    /// Also decrypts data from the retired generations of a team key, and plans from any generation
    /// before the current one. This is off by default, because a former member could have forged
    /// such data.
    #[must_use]
    pub fn allow_retired(mut self, allows_retired: bool) -> Self {
        self.teams.allows_retired = allows_retired;
        self
    }

    /// Shares the unlocked team keys with other providers of the same user.
    #[doc(hidden)]
    #[must_use]
    pub fn with_unlocked(mut self, unlocked: Unlocked) -> Self {
        self.teams.unlocked = unlocked;
        self
    }

    /// Sets the user interface.
    #[must_use]
    pub fn with_callbacks(mut self, callbacks: Arc<dyn Callbacks>) -> Self {
        self.user.callbacks = callbacks;
        self
    }

    /// Whether a provider's only possible use is as a member of a team key: the configuration has a
    /// team key, but the provider is otherwise unused and has no team key in its chain. Its secrets
    /// may belong to another member, so this user need not have them.
    #[doc(hidden)]
    pub fn is_only_member(&self, address: &Address) -> bool {
        let mut all = self.config.addresses(address.plugin());
        all.any(|other| self.blocks.is_team(other))
            && self.blocks.team_behind(address).is_none()
            && (self.config.providers_in_use()).is_ok_and(|used| !used.contains(address))
    }

    /// Shares the unlocked team keys and the record of PBKDF2 salts with `other`. The two
    /// configurations may use the same passphrase, so a salt must keep one iteration count across
    /// both.
    pub(crate) fn sharing_with(mut self, other: &KeyProviders<'_>) -> Self {
        self.keys.disclosed = Arc::clone(&other.keys.disclosed);
        self.teams.unlocked = other.teams.unlocked.clone();
        self
    }

    /// Providers with the same settings for another configuration, without an agent or a compile
    /// cache.
    pub(crate) fn for_config<'b>(&self, config: &'b Config) -> KeyProviders<'b> {
        KeyProviders::new(
            config,
            Cache::none(),
            Arc::clone(&self.blocks.components.log),
        )
        .with_registry(self.blocks.registry.clone())
        .with_callbacks(Arc::clone(&self.user.callbacks))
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

    /// A provider and every provider that it refers to.
    pub(super) fn chain(&self, address: &Address) -> Result<Chain<'_>> {
        Chain::new(self.config, address, |address| self.node(address))
    }

    pub(super) fn node(&self, address: &Address) -> Result<Node<'_>> {
        let team = || Ok(Arc::new(TeamProvider::new(self, address)?) as _);
        self.blocks.node(address, &self.user.prompter(), team)
    }
}
