//! The cached keys of the providers of one configuration.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use keyhost_config::reference::Address;
use keyhost_secrets::sha256::Digest;

use super::chain::Node;
use super::checks::disclosure::Disclosed;
use super::graph::derived::DerivedKeys;
use super::metadata::StoredMetadata;
use super::output::Output;
use super::provider::Response;
use crate::error::{Error, Result};
use crate::keys::cache::Cache;
use crate::mutex::lock;

/// The keys that were derived, unwrapped or generated so far.
#[derive(Default)]
pub(crate) struct KeyCache {
    pub(super) derived: DerivedKeys,
    pub(super) disclosed: Arc<Disclosed>,
    /// Responses to requests for stored keys, by fingerprint: a digest of the public data that
    /// determines the key.
    responses: Cache<Digest, Arc<Response>>,
    session_keys: Cache<Address, Output>,
    /// The providers and variables for which a second value has recovered the key of the first.
    pub(super) credentials: Cache<(Address, String), ()>,
    /// For each provider whose new keys this user cannot decrypt, the reason.
    encrypt_only: Mutex<BTreeMap<Address, String>>,
}

impl KeyCache {
    /// Requests a stored key from a provider, unless the response is cached.
    pub(super) fn response(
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

    /// Returns the key that is reused for all of this provider's `KeyProviders::session_key` calls.
    /// `generate` runs only if there is none yet.
    pub(super) fn session_key(
        &self,
        address: &Address,
        generate: impl FnOnce() -> Result<Output>,
    ) -> Result<Output> {
        self.session_keys.get_or_try_insert(address, generate)
    }

    /// The metadata of [`KeyCache::session_key`], if that key was generated.
    pub(crate) fn session_metadata(&self, address: &Address) -> Option<StoredMetadata> {
        let cached = self.session_keys.get_or_try_insert(address, || Err(()));
        Some(cached.ok()?.metadata)
    }

    pub(super) fn mark_encrypt_only(&self, address: &Address, cause: &Error) {
        lock(&self.encrypt_only).insert(address.clone(), cause.to_string());
    }

    pub(super) fn encrypt_only(&self, address: &Address) -> Option<String> {
        lock(&self.encrypt_only).get(address).cloned()
    }
}
