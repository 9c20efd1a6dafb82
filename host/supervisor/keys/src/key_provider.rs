//! The keys of a configuration, as the program and the `keyhost` crate use them.
//!
//! [`KeyProviders`] puts three things around the host's [`Providers`], whose documentation explains
//! the checks on each key:
//!
//! - The native providers and the team key, which it [registers](Registry).
//! - The agent, which is asked for a key before any provider runs here. See [`Supplier`].
//! - A [recovery](crate::recovery) identity, which replaces the providers for stored keys.
//!
//! An embedder gets a key for new data from [`KeyProviders::new_key`] or [`KeyProviders::provide`].
//! keyhost's own commands need a [`Permit`](crate::permit::Permit) for one.
//!
//! Any other question about the blocks goes straight to the host.

pub mod new_passphrase;
pub mod odd_passphrase;
pub mod passphrase_check;
pub mod trial;

mod passphrase_source;
mod registry;
mod selection_advice;
mod supplier;
mod team_checks;
mod written_with;

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_git::ownership;
use keyhost_policy::log::{LogSink, NoLog};
use keyhost_providers::cache::Cache as Memo;
use keyhost_providers::costs::Differences;
use keyhost_providers::metadata::{Purpose, StoredMetadata};
use keyhost_providers::{Callbacks, DecryptionKey, GeneratedKey, Output, Providers, SharedKey};
use keyhost_sandbox::component::cache::Cache;
use keyhost_secrets::message::{Explain, Message, command, message};
use keyhost_secrets::threads::side_by_side;
use keyhost_team::{TeamKeys, TeamState, Unlocked};
use parking_lot::Mutex;

use crate::agent::Client;
use crate::error::{Error, Result};
use crate::recovery::RecoveryIdentity;
use supplier::{AgentFirst, Supplier, ThisProcess};

pub use registry::Registry;

/// The key providers of one configuration. Threads can share them.
pub struct KeyProviders<'a> {
    host: Providers<'a>,
    teams: TeamState,
    agent: Option<Client>,
    /// If set, stored keys are decrypted with this identity, not with the key providers.
    recovery_identity: Option<RecoveryIdentity>,
    /// For each provider, the result of [`odd_passphrase`]'s check.
    odd_passphrases: Memo<Address, Option<Message>>,
    /// For each provider, the result of an embedder's test against the [`passphrase_check`].
    unmatched_passphrases: Memo<Address, Option<Message>>,
    /// The providers whose check has been updated for a new passphrase.
    updated_checks: Memo<Address, ()>,
    /// The names of the passphrases that the user has typed again.
    repeated_passphrases: Mutex<BTreeSet<String>>,
}

impl<'a> KeyProviders<'a> {
    /// The key providers of a configuration.
    pub fn new(config: &'a Config, cache: Cache, log: Arc<dyn LogSink>) -> Self {
        Self::around(Providers::new(config, cache, log)).with_registry(Registry::default())
    }

    fn around(host: Providers<'a>) -> Self {
        let config = host.config();
        ownership::trust_owner_of(config.file_path().unwrap_or(config.directory()));
        Self {
            host,
            teams: TeamState::default(),
            agent: None,
            recovery_identity: None,
            odd_passphrases: Memo::default(),
            unmatched_passphrases: Memo::default(),
            updated_checks: Memo::default(),
            repeated_passphrases: Mutex::default(),
        }
    }

    /// The configuration that these providers are from.
    pub fn config(&self) -> &'a Config {
        self.host.config()
    }

    /// Uses the native provider types of `registry` instead of the default ones.
    #[must_use]
    pub fn with_registry(mut self, Registry(mut registry): Registry) -> Self {
        self.teams.register(&mut registry);
        self.host = self.host.with_registry(registry);
        self
    }

    /// Gets keys from `agent` for as long as that agent serves this configuration.
    #[must_use]
    pub fn with_agent(self, agent: Option<Client>) -> Self {
        Self { agent, ..self }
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
    pub fn allow_retired(self, allows_retired: bool) -> Self {
        self.with_teams(|teams| teams.allows_retired = allows_retired)
    }

    /// Sets the user interface.
    #[must_use]
    pub fn with_callbacks(mut self, callbacks: Arc<dyn Callbacks>) -> Self {
        self.host = self.host.with_callbacks(callbacks);
        self
    }

    /// Generates a key, and verifies that this user can recover it from its metadata.
    ///
    /// # Errors
    /// [`Error::Unrecoverable`] or [`Error::Contract`] if the key does not round-trip, and
    /// [`Error::Weak`] if an attacker could know it.
    pub fn new_key(&self, address: &Address) -> Result<Output> {
        Ok(self.supplier().new_key(address)?.verified()?)
    }

    /// A new key, and the key of existing data if `purpose` has its metadata. That one comes from
    /// [`KeyProviders::decryption_key`].
    ///
    /// Unlike [`KeyProviders::new_key`], this also succeeds for a user who may encrypt and not
    /// decrypt. [`KeyProviders::encrypt_only`] reports that case.
    ///
    /// # Errors
    /// [`Error`] if either key is unavailable. If both are, the error is that of the existing data's key.
    pub fn provide(&self, address: &Address, purpose: &Purpose) -> Result<Output> {
        let new_key = || {
            let (output, _) = self.supplier().new_key(address)?.even_if_encrypt_only();
            Ok(output)
        };
        let Purpose::Decrypt(stored) = purpose else {
            return new_key();
        };

        // The two keys are requested separately, so that stored metadata cannot influence the new one.
        let (new, old) = side_by_side(new_key, || self.decryption_key(address, stored));
        let old = old?;
        let mut output = new?;

        output.keys.decryption_key = Some(old.key);
        Ok(output)
    }

    /// As [`KeyProviders::new_key`], but every call returns the same key.
    pub(crate) fn session_key(&self, address: &Address) -> Result<Output> {
        self.cached_keys()
            .session_key(address, || self.new_key(address))
    }

    /// A new key from [confirmed](KeyProviders::confirmed) secrets, which no other file gets.
    pub(crate) fn file_key(&self, address: &Address) -> Result<GeneratedKey> {
        self.confirmed(address, |address| self.supplier().new_key(address))
    }

    /// Why this user cannot recover a key that was generated for `address`, if that is the case.
    pub fn encrypt_only(&self, address: &Address) -> Option<Message> {
        self.cached_keys().encrypt_only(address)
    }

    /// Describes how the new key and the key of existing data are derived.
    ///
    /// # Errors
    /// [`Error`] if the configuration or the metadata is invalid.
    pub fn explain(
        &self,
        address: &Address,
        purpose: &Purpose,
    ) -> Result<(String, Option<String>)> {
        Ok(self.host.explain(address, purpose)?)
    }

    /// The key of existing data. If a recovery identity is set, only that identity is tried.
    ///
    /// # Errors
    /// [`Error`] if a provider of the chain cannot recover its key, or if the states' team key has
    /// the provider as a member, with another passphrase.
    pub fn decryption_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<DecryptionKey> {
        let key = self.read_only_key(address, stored)?;
        self.check_fallback_member(address)?;
        Ok(key)
    }

    /// As [`KeyProviders::decryption_key`], for a caller that moves no state to a team key.
    pub(crate) fn read_only_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<DecryptionKey> {
        match &self.recovery_identity {
            Some(identity) => identity
                .unwrap_key(stored, &self.user().prompter())
                .map_err(Error::Recovery),
            None => self.supplier().decryption_key(address, stored),
        }
    }

    /// The key of existing data that will also protect new data, as the store's key does.
    ///
    /// Refuses a key that an attacker who wrote the metadata could know. A recovery identity is
    /// ignored, because its public key suffices to forge metadata for it.
    ///
    /// # Errors
    /// [`Error::Weak`] or [`Error::PublicKeys`] if the key is refused, and
    /// [`TeamError`](keyhost_team::error::TeamError) for a team key.
    pub fn lasting_key(&self, address: &Address, stored: &StoredMetadata) -> Result<DecryptionKey> {
        self.teams().refuse_team(address)?;
        Ok(self.supplier().lasting_key(address, stored)?.into())
    }

    /// The key of existing data, for another program. Refuses a key that would make guessing the
    /// passphrase cheap, alone or together with an earlier key.
    ///
    /// If a recovery identity is set but fails, this also tries the provider.
    ///
    /// # Errors
    /// [`Error::Metadata`] if the key is refused, and [`TeamError`](keyhost_team::error::TeamError) if the states'
    /// team key has the provider as a member, with another passphrase.
    pub fn shared_decryption_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<DecryptionKey> {
        let Some(identity) = &self.recovery_identity else {
            let key = self.supplier().shared_decryption_key(address, stored)?;
            self.check_supplied_member(address)?;
            return Ok(key.into());
        };
        let reason = match identity.unwrap_key(stored, &self.user().prompter()) {
            Ok(key) => return Ok(key),
            Err(reason) => reason,
        };

        // Fall back to the configured provider, because `tofu` also reads states that have already
        // been re-encrypted for another recovery key. If that fails too, the identity's error is
        // the one that is reported.
        let key = self
            .supplier()
            .shared_decryption_key(address, stored)
            .map_err(|_| Error::Recovery(reason.explain()))?;
        self.check_supplied_member(address)?;

        // The user may believe that the identity works, so warn. Data that this process has just
        // encrypted with its own new key says nothing about that.
        let is_just_written = self.cached_keys().session_metadata(address).as_ref() == Some(stored);
        if !is_just_written && self.user().is_new_warning(reason.to_string()) {
            self.warn_about_unused_identity(reason);
        }
        Ok(key.into())
    }

    fn warn_about_unused_identity(&self, reason: impl Explain) {
        let warning = message!(
            "the recovery identity does not decrypt the data, so keyhost used the configured key",
            cause = reason,
            help = "test a recovery key with `{}`",
            command!("status --recovery-identity FILE")
        );
        self.user().callbacks.warn_message(&warning);
    }

    /// Runs `generate`, and meanwhile confirms the provider's secrets by reading their sources
    /// again. Returns the result of `generate` only if the secrets are confirmed.
    ///
    /// # Errors
    /// [`Error::Config`] for a secret that is an unresolved reference, such as `op://…`, then
    /// the errors of `generate`, then [`Error::Config`] for a secret that differs from its source.
    pub fn confirmed<T: Send>(
        &self,
        address: &Address,
        generate: impl FnOnce(&Address) -> Result<T> + Send,
    ) -> Result<T> {
        if !self.supplier().is_agent() {
            return self.host.confirmed(address, generate);
        }

        let key = generate(address)?;
        // The agent confirms its own secrets before it returns a new key. But it declines an
        // encrypt-only key, which then comes from the secrets that this process has read.
        if self.cached_keys().has_generated(address) {
            return self.host.confirmed(address, |_| Ok(key));
        }
        Ok(key)
    }

    /// Confirms the secrets that were read so far against their sources, for a program that cannot
    /// prompt later. Secrets of providers that only decrypt are skipped.
    ///
    /// # Errors
    /// [`Error::Config`] for a secret that differs from its source.
    pub fn confirm(&self) -> Result<()> {
        self.host.confirm_store_secrets()?;
        // `key_secrets` includes those of methods. An agent confirms the secrets behind its own keys.
        if self.config().key_secrets()?.is_empty() || self.supplier().is_agent() {
            return Ok(());
        }
        Ok(self.host.confirm_key_secrets()?)
    }

    /// Changes a setting of the team keys. The host has a copy of those, so it gets a new one.
    fn with_teams(mut self, change: impl FnOnce(&mut TeamState)) -> Self {
        change(&mut self.teams);
        let registry = Registry(self.host.registry().clone());
        self.with_registry(registry)
    }
}

/// Each of the host's methods that returns a key has a namesake above, which a method call finds
/// first. But a function that takes `&Providers` gets its keys in this process, without the agent or
/// the recovery identity. The members of a team key rely on that.
#[doc(hidden)]
impl<'a> Deref for KeyProviders<'a> {
    type Target = Providers<'a>;

    fn deref(&self) -> &Self::Target {
        &self.host
    }
}

#[doc(hidden)]
impl KeyProviders<'_> {
    /// Whoever runs the providers. Its keys do not come from the recovery identity.
    pub(crate) fn supplier(&self) -> Box<dyn Supplier + '_> {
        let local = ThisProcess(self);
        match &self.agent {
            Some(agent) => Box::new(AgentFirst { agent, local }),
            None => Box::new(local),
        }
    }

    /// The metadata of the key that [`Permit::session_key`](crate::permit::Permit::session_key) returns.
    /// This creates that key, unless it exists.
    pub fn new_metadata(&self, address: &Address) -> Result<StoredMetadata> {
        Ok(self.session_key(address)?.metadata)
    }

    /// The key that the provider itself recovers, for a test of whether some data has the configured
    /// key. A recovery identity would pass that test with any key.
    pub fn configured_key(&self, address: &Address, stored: &StoredMetadata) -> Result<SharedKey> {
        self.supplier().shared_decryption_key(address, stored)
    }

    /// The configuration's team keys.
    pub fn teams(&self) -> TeamKeys<'_> {
        self.teams.keys(&self.host)
    }

    /// Whether the providers decrypt with a recovery key.
    pub fn has_recovery_identity(&self) -> bool {
        self.recovery_identity.is_some()
    }

    /// Why some configured recipients of a chain get no copy of new keys.
    pub fn skipped_recipients(&self, address: &Address) -> Result<Vec<String>> {
        self.supplier().skipped_recipients(address)
    }

    /// Compares the settings of the `stored` key with those of a new key of the provider.
    pub fn cost_differences(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<Differences> {
        let new_key = |block: &Address| self.provide(block, &Purpose::Encrypt);
        Ok(self.host.cost_differences(address, stored, new_key)?)
    }

    /// Shares the unlocked team keys and the [record of salts](Providers::sharing_with) with `other`.
    #[must_use]
    pub fn sharing_with(mut self, other: &KeyProviders<'_>) -> Self {
        self.host = self.host.sharing_with(&other.host);
        self.with_unlocked(other.teams.unlocked.clone())
    }

    /// Providers for another configuration. They take over the log, the registry, the callbacks and
    /// what [`KeyProviders::sharing_with`] shares. They have no agent, compile cache or recovery identity,
    /// and refuse retired generations.
    pub fn for_config<'b>(&self, config: &'b Config) -> KeyProviders<'b> {
        KeyProviders::around(self.host.for_config(config))
            .with_unlocked(self.teams.unlocked.clone())
    }

    /// Adds `--key` to the `team` commands that errors suggest. To carry the block's address, some
    /// variants of [`TeamError`](keyhost_team::error::TeamError), such as `Missing`, are then wrapped in or
    /// replaced by another. So this is only for a program that does not match on variants.
    #[must_use]
    pub fn naming_team_blocks(self) -> Self {
        self.with_teams(|teams| teams.names_blocks = true)
    }

    /// Shares the unlocked team keys with other providers of the same user.
    #[must_use]
    pub fn with_unlocked(self, unlocked: Unlocked) -> Self {
        self.with_teams(|teams| teams.unlocked = unlocked)
    }
}

/// Providers for a caller that only examines a configuration's blocks.
pub fn for_reading_blocks(config: &Config) -> KeyProviders<'_> {
    KeyProviders::new(config, Cache::none(), Arc::new(NoLog))
}

#[cfg(test)]
mod tests;
