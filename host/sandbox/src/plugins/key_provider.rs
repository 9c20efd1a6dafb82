//! Calls to key providers.

use super::component::{Answered, Component, Given, Usage};
use super::error::{CallError, ErrorKind};
use crate::bindings::key_provider::KeyProvider;
use crate::bindings::key_provider::exports::keyhost::plugin::key_provider as guest;
use crate::derivation::Key;
use crate::fault::Fault;
use crate::recipe::{Recipe, RevealKey};

/// A key provider's response.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct KeyResponse {
    /// The derivations that the component requested.
    pub recipe: Recipe,
    /// The resulting key.
    pub key: Key,
    /// The metadata to store, byte for byte.
    pub metadata: Option<String>,
    /// The resources that the call used.
    pub usage: Usage,
}

/// The key and metadata that [`Component::provide`] returns.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The key.
    pub key: Key,
    /// The metadata to store, byte for byte.
    pub metadata: Option<String>,
}

impl Component {
    /// Requests a new key, or the key for stored metadata. Unless `is_new` is set, a component
    /// without network access gets a fixed random seed, so that the call is repeatable.
    ///
    /// The caller must validate both the metadata that it passes and the metadata that is returned.
    /// `reveal` takes precedence over [`Given::reveal`].
    pub fn provide_recipe(
        &self,
        given: &Given,
        reveal: Option<RevealKey>,
        is_new: bool,
        metadata: Option<&str>,
    ) -> Result<KeyResponse, CallError> {
        let sandbox = if is_new {
            self.sandbox.clone()
        } else {
            self.sandbox.deterministic()
        };

        let result = self.call(&sandbox, |instance, store| {
            let keys = given.key_handles(store)?;
            if reveal.is_some() {
                store.data_mut().reveal = reveal;
            }

            let plugin = KeyProvider::new(&mut *store, instance)?;
            let provided = plugin
                .keyhost_plugin_key_provider()
                .call_provide(&mut *store, &given.to_json(), &keys, metadata)?
                .map_err(call_error)?;

            let state = store.data_mut();
            let key = state.table.delete(provided.key)?;
            Ok((std::mem::take(&mut state.recipe), key, provided.metadata))
        })?;

        let (recipe, key, metadata) = result.answer;
        Ok(KeyResponse {
            recipe,
            key,
            metadata,
            usage: result.usage,
        })
    }

    /// As [`Component::provide_recipe`], but fails if the component uses Argon2id or HKDF.
    #[deprecated(note = "fails for Argon2id and HKDF; use `provide_recipe`")]
    pub fn provide(
        &self,
        given: &Given,
        is_new: bool,
        metadata: Option<&str>,
    ) -> Result<Answered<Decision>, CallError> {
        let response = self.provide_recipe(given, None, is_new, metadata)?;
        let made = response
            .recipe
            .into_made(Vec::new())
            .map_err(|error| CallError::Fault(Fault::internal(&error)))?;

        Ok(Answered {
            answer: Decision {
                key: response.key,
                metadata: response.metadata,
            },
            made,
            usage: response.usage,
        })
    }
}

fn call_error(error: guest::Error) -> CallError {
    match error {
        guest::Error::InvalidMetadata(text) => CallError::guest(ErrorKind::InvalidMetadata, text),
        guest::Error::KeyProviderFailure(text) => CallError::failure(text),
    }
}
