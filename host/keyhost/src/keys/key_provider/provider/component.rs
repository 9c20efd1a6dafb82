//! A key provider in the sandbox. It returns the operations from which the host computes its key (a
//! `Recipe`), and sees only public data unless it has the `secrets` grant.

use std::sync::Arc;

use keyhost_config::reference::Address;
use keyhost_sandbox::plugins::error::CallError;
use keyhost_secrets::sha256::Digest;
use serde_json::{Map, Value};

use super::{ProvidedKey, Provider, Request, Response, Trust};
use crate::error::{Error, Result};
use crate::keys::cache::Cache;
use crate::keys::key_provider::graph::block::Block;
use crate::keys::key_provider::graph::{DerivationGraph, Input};
use crate::keys::key_provider::metadata::{self, MetadataError};
use crate::keys::loaded::Loaded;

pub(crate) struct ComponentProvider {
    pub(crate) address: Address,
    pub(crate) metadata_key: String,
    pub(crate) loaded: Arc<Loaded>,
    pub(crate) is_bundled: bool,
    pub(crate) attributes: Map<String, Value>,
    /// Caches successful results of the component's `check`.
    pub(crate) checked_blocks: Arc<CheckedBlocks>,
}

/// Blocks that passed `check`, by address and non-secret attributes.
pub(crate) type CheckedBlocks = Cache<(Address, Map<String, Value>), ()>;

impl Provider for ComponentProvider {
    fn provide(
        &self,
        request: Request<'_>,
        inputs: &[Input],
        graph: &DerivationGraph,
    ) -> Result<Response> {
        let component = &self.loaded.component;
        let name = &self.metadata_key;
        let stored = match request {
            Request::New => None,
            Request::Stored(all) => all.get(name),
        };
        let stored = stored.map(|text| metadata::for_component(name, text, component.limits()));
        let stored = stored.transpose().map_err(|cause| self.invalid(cause))?;
        let block = Block {
            attributes: self.attributes.clone(),
            keys: inputs.to_vec(),
        };
        let check = || component.check(&block.given(component, graph));
        let id = (self.address.clone(), self.attributes.clone());
        let checked = self.checked_blocks.get_or_try_insert(&id, check);
        checked.map_err(|cause| self.failed(cause))?;

        let is_new = matches!(request, Request::New);
        let response = block.provide(component, graph, is_new, stored.as_deref());
        let response = response.map_err(|cause| self.failed(cause))?;
        let metadata = match (request, response.metadata) {
            (_, None) => None,
            (Request::New, Some(text)) => Some(self.check_new(text)?),
            // The component returned metadata, so it needs metadata to derive its key. If none was
            // stored, the key cannot be the right one.
            (Request::Stored(all), Some(_)) => {
                let text = metadata::require(name, all).map_err(|cause| self.invalid(cause))?;
                Some(text.to_owned())
            }
        };
        let key = ProvidedKey::Recipe {
            recipe: response.recipe,
            key: response.key,
        };
        Ok(Response { key, metadata })
    }

    /// Returns a digest of the block's attributes, which identifies the service that new keys come
    /// from. Returns the string `derivation` for a component without network access, which cannot
    /// send a key anywhere.
    fn service(&self) -> String {
        if self.loaded.component.grants().network.is_empty() {
            return "derivation".to_owned();
        }
        let mut attributes = Value::Object(self.attributes.clone());
        attributes.sort_all_objects();
        format!("sha256:{}", Digest::of(attributes.to_string().as_bytes()))
    }

    fn trust(&self) -> Trust {
        let grants = self.loaded.component.grants();
        match (grants.choose_keys, grants.secrets || self.is_bundled) {
            (true, _) => Trust::AllKeys,
            (false, true) => Trust::DecryptionKeys,
            (false, false) => Trust::None,
        }
    }
}

impl ComponentProvider {
    fn check_new(&self, text: String) -> Result<String> {
        match metadata::check_new(&self.metadata_key, &text, self.loaded.component.limits()) {
            Ok(()) => Ok(text),
            Err(cause) => Err(Error::Contract {
                address: self.address.clone(),
                breach: format!("invalid result: {cause}"),
            }),
        }
    }

    fn failed(&self, cause: CallError) -> Error {
        Error::Call {
            user: format!("the component \"{}\"", self.address.kind()),
            action: format!("provide keys for {}", self.address),
            cause,
        }
    }

    fn invalid(&self, cause: MetadataError) -> Error {
        let address = self.address.clone();
        Error::Metadata { address, cause }
    }
}
