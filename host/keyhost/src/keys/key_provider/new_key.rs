//! Keys for new data.

use std::sync::Arc;

use keyhost_config::reference::Address;
use keyhost_secrets::secret::KeyPair;
use keyhost_secrets::threads::side_by_side;

use super::chain::Strength;
use super::confirm::passphrase;
use super::metadata::Purpose;
use super::output::Output;
use super::provider::Request;
use super::providers::KeyProviders;
use super::round_trip::{self, Recovery};
use super::team;
use crate::error::{Error, Result};

impl KeyProviders<'_> {
    /// Generates a key, and verifies that this user can recover it from its metadata.
    ///
    /// # Errors
    /// [`Error::Unrecoverable`] or [`Error::Contract`] if the key does not round-trip, and
    /// [`Error::Weak`] if an attacker could know it.
    pub fn new_key(&self, address: &Address) -> Result<Output> {
        match self.generate(address)? {
            (output, Recovery::Verified) => Ok(output),
            (_, Recovery::Denied(cause) | Recovery::OneWay(cause)) => {
                Err(Error::Unrecoverable(Box::new(cause)))
            }
        }
    }

    /// As [`KeyProviders::new_key`], but every call returns the same key.
    ///
    /// # Errors
    /// As for [`KeyProviders::new_key`].
    pub fn session_key(&self, address: &Address) -> Result<Output> {
        self.keys.session_key(address, || self.new_key(address))
    }

    /// A new key as from [`KeyProviders::new_key`], and the key of existing data if `purpose`
    /// has its metadata.
    ///
    /// # Errors
    /// [`Error`] if either key is unavailable.
    pub fn provide_recoverable(&self, address: &Address, purpose: &Purpose) -> Result<Output> {
        self.with_decryption_key(address, purpose, || self.new_key(address))
    }

    /// As [`KeyProviders::provide_recoverable`], but also succeeds for a user who may encrypt and
    /// not decrypt. [`KeyProviders::encrypt_only`] reports that case.
    ///
    /// # Errors
    /// [`Error`] if either key is unavailable.
    pub fn provide(&self, address: &Address, purpose: &Purpose) -> Result<Output> {
        self.with_decryption_key(address, purpose, || Ok(self.generate(address)?.0))
    }

    /// Why this user cannot recover a key that was generated for `address`, if that is the case.
    pub fn encrypt_only(&self, address: &Address) -> Option<String> {
        self.keys.encrypt_only(address)
    }

    /// Why some configured recipients of a chain get no copy of new keys.
    pub(crate) fn skipped_recipients(&self, address: &Address) -> Result<Vec<String>> {
        if let Some(remote) = &self.remote
            && let Some(reasons) = remote.skipped_recipients(address)?
        {
            return Ok(reasons);
        }
        let chain = self.chain(address)?;
        let nodes = chain.nodes();
        Ok(nodes
            .flat_map(|node| node.provider.skipped_recipients())
            .collect())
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
        let chain = self.chain(address)?;
        let explain = |request| {
            let evaluation = chain.evaluate(request, Strength::Any, |node, inputs, graph| {
                node.provider.explain(request, inputs, graph).map(Arc::new)
            })?;
            Ok::<_, Error>(evaluation.graph.explain(evaluation.key()))
        };
        let stored = purpose.stored().map(Request::Stored);
        Ok((explain(Request::New)?, stored.map(explain).transpose()?))
    }

    /// Generates a key and runs the round-trip check on it. Every new key comes from this function.
    pub(crate) fn generate(&self, address: &Address) -> Result<(Output, Recovery)> {
        if let Some(remote) = &self.remote
            && let Some(output) = remote.new_key(address)?
        {
            return Ok((output, Recovery::Verified));
        }
        let chain = self.chain(address)?;
        passphrase::warn_about_stray_bytes(self, &chain);
        let new = chain.evaluate(Request::New, Strength::Required, |node, inputs, graph| {
            node.provider
                .provide(Request::New, inputs, graph)
                .map(Arc::new)
        })?;
        let key = new.compute(&self.keys.derived)?;
        let recovery = round_trip::check(self, address, &new, &key)?;
        if let Recovery::Denied(cause) | Recovery::OneWay(cause) = &recovery {
            self.keys.mark_encrypt_only(address, cause);
        }
        // Record the new key's salts. A salt that was already used with another iteration count is
        // not an error here, because only stored metadata lets an attacker choose these parameters.
        let _ = self
            .keys
            .disclosed
            .record(&new.graph.derivations(new.key()));
        let mut output = Output {
            keys: KeyPair {
                encryption_key: key,
                decryption_key: None,
            },
            metadata: new.metadata,
        };
        team::recovery::add_entry(self, &chain, &mut output)?;
        Ok((output, recovery))
    }

    /// Runs `new_key` and, if `purpose` has stored metadata, adds the key of the existing data. The
    /// two keys are requested separately, so that stored metadata cannot influence the new key.
    fn with_decryption_key(
        &self,
        address: &Address,
        purpose: &Purpose,
        new_key: impl FnOnce() -> Result<Output> + Send,
    ) -> Result<Output> {
        let Purpose::Decrypt(stored) = purpose else {
            return new_key();
        };
        let (new, old) = side_by_side(new_key, || self.decryption_key(address, stored));
        let old = old?;
        let mut output = new?;
        output.keys.decryption_key = Some(old.key);
        Ok(output)
    }
}
