//! The keys of existing data.

use keyhost_config::reference::Address;
use keyhost_secrets::message::message;

use super::chain::{Chain, Evaluation, Strength};
use super::confirm::passphrase;
use super::disclosure;
use super::metadata::{MetadataError, StoredMetadata};
use super::output::DecryptionKey;
use super::provider::Request;
use super::providers::KeyProviders;
use super::team::TeamProvider;
use crate::error::{Error, Result};

impl KeyProviders<'_> {
    /// The key of existing data.
    ///
    /// # Errors
    /// [`Error`] if a provider of the chain cannot recover its key.
    pub fn decryption_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<DecryptionKey> {
        if let Some(identity) = &self.recovery_identity {
            return identity
                .unwrap_key(stored, &self.user.prompter())
                .map_err(|reason| Error::Recovery(reason.to_string()));
        }
        if let Some(remote) = &self.remote
            && let Some(key) = remote.stored_key(address, stored)?
        {
            return Ok(key);
        }
        self.local_stored_key(address, stored)
    }

    /// Requests the key from the provider itself, bypassing any agent or recovery identity.
    pub(super) fn local_stored_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<DecryptionKey> {
        self.finish(self.evaluate_stored(&self.chain(address)?, stored, Strength::Any)?)
    }

    /// As [`KeyProviders::decryption_key`], for a key that will also protect new data. Refuses a
    /// key that an attacker who wrote the metadata could know.
    ///
    /// # Errors
    /// [`Error::Weak`] or [`Error::PublicKeys`] if the key is refused.
    pub fn lasting_key(&self, address: &Address, stored: &StoredMetadata) -> Result<DecryptionKey> {
        self.blocks.refuse_team(address)?;
        if let Some(remote) = &self.remote
            && let Some(key) = remote.lasting_key(address, stored)?
        {
            return Ok(key);
        }
        let chain = self.chain(address)?;
        if let Some(forgeable) = chain.forgeable_provider() {
            return Err(Error::PublicKeys(forgeable.clone()));
        }
        self.share(
            address,
            self.evaluate_stored(&chain, stored, Strength::Required)?,
        )
    }

    /// As [`KeyProviders::decryption_key`], for a key that another program will receive. Refuses a
    /// key that would make guessing the passphrase cheap, alone or together with an earlier key.
    ///
    /// # Errors
    /// [`Error::Metadata`] if the key is refused.
    pub fn shared_decryption_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<DecryptionKey> {
        let Some(identity) = &self.recovery_identity else {
            return self.shared_provider_key(address, stored);
        };
        // Fall back to the configured provider, because `tofu` also reads states that have already
        // been re-encrypted for another recovery key.
        identity
            .unwrap_key(stored, &self.user.prompter())
            .or_else(|reason| {
                let key = self.shared_provider_key(address, stored);
                let key = key.map_err(|_| Error::Recovery(reason.to_string()))?;
                let is_own = self.keys.session_metadata(address).as_ref() == Some(stored);
                if !is_own && self.user.is_new_warning(reason.to_string()) {
                    self.user.callbacks.warn(
                        &message!(
                            "the recovery identity does not decrypt the data, so keyhost used the configured key",
                            cause = reason,
                            help = "test a recovery key with `keyhost status --recovery-identity FILE`"
                        )
                        .to_string(),
                    );
                }
                Ok(key)
            })
    }

    /// Refuses the metadata of a plan unless it uses the current generation of the team key. A
    /// former member could forge a plan for an earlier generation, and a refused plan is easy to
    /// create again. The check is skipped if retired generations are allowed, or a recovery
    /// identity is set.
    ///
    /// # Errors
    /// [`TeamError`](crate::TeamError) if the metadata is refused.
    #[doc(hidden)]
    pub fn check_plan(&self, address: &Address, stored: &StoredMetadata) -> Result<()> {
        let is_explicit = self.teams.allows_retired || self.has_recovery_identity();
        match self.blocks.team_behind(address).filter(|_| !is_explicit) {
            Some(team) => TeamProvider::new(self, &team)?.check_plan(stored),
            None => Ok(()),
        }
    }

    fn shared_provider_key(
        &self,
        address: &Address,
        stored: &StoredMetadata,
    ) -> Result<DecryptionKey> {
        if let Some(remote) = &self.remote
            && let Some(key) = remote.stored_key(address, stored)?
        {
            return Ok(key);
        }
        let chain = self.chain(address)?;
        let evaluation = self.evaluate_stored(&chain, stored, Strength::Any)?;
        let checked = disclosure::check_cost(&evaluation.graph.derivations(evaluation.key()));
        checked.map_err(|cause| refused(address, cause))?;
        self.share(address, evaluation)
    }

    fn evaluate_stored(
        &self,
        chain: &Chain<'_>,
        stored: &StoredMetadata,
        strength: Strength,
    ) -> Result<Evaluation> {
        passphrase::warn_about_stray_bytes(self, chain);
        let (request, fingerprints) = (Request::Stored(stored), chain.fingerprints(stored));
        chain.evaluate(request, strength, |node, inputs, graph| {
            let provide = || node.provider.provide(request, inputs, graph);
            self.keys.response(node, &fingerprints, provide)
        })
    }

    fn share(&self, address: &Address, evaluation: Evaluation) -> Result<DecryptionKey> {
        let recorded = self
            .keys
            .disclosed
            .record(&evaluation.graph.derivations(evaluation.key()));
        recorded.map_err(|cause| refused(address, cause))?;
        self.finish(evaluation)
    }

    fn finish(&self, evaluation: Evaluation) -> Result<DecryptionKey> {
        Ok(DecryptionKey {
            key: evaluation.compute(&self.keys.derived)?,
            metadata_keys: evaluation.metadata.into_keys().collect(),
        })
    }
}

fn refused(address: &Address, cause: MetadataError) -> Error {
    let address = address.clone();
    Error::Metadata { address, cause }
}
