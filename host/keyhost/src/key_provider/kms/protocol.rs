//! Wrapping and unwrapping a data key, independent of how requests are sent.

use keyhost_policy::kms::Service;
use keyhost_sandbox::plugins::component::{Component, Given, Usage};
use keyhost_sandbox::plugins::error::{CallError, ErrorKind};
use keyhost_secrets::crypto::encoding::{self, Encoding};
use keyhost_secrets::crypto::random;
use keyhost_secrets::secret::Secret;

use super::endpoints::Endpoints;
use super::error::Error;
use super::fields;
use super::response::Response;
use crate::key_provider::metadata;
use crate::key_provider::weakness::MINIMUM_LENGTH;

/// Sends requests to a KMS.
pub trait Transport {
    /// Authenticates and posts a JSON body. It must not follow redirects.
    fn post(&self, url: &str, body: &Secret) -> Result<Response, Error>;
}

/// The validated requests of one block.
pub struct Protocol {
    pub(super) component: Component,
    pub(super) given: Given,
    pub(super) service: Service,
    /// The host that the component named, before any `endpoint_override`.
    pub(super) host: String,
    pub(super) endpoints: Endpoints,
    pub(super) encoding: Encoding,
    pub(super) key_length: usize,
}

/// A new data key.
#[derive(Debug)]
#[non_exhaustive]
pub struct WrappedKey {
    /// The key.
    pub key: Secret,
    /// The metadata to store.
    pub metadata: String,
    /// The resources that the component used.
    pub usage: Usage,
}

impl Protocol {
    /// The record that the operator approves.
    pub fn service(&self) -> &Service {
        &self.service
    }

    /// The URL that receives new data keys.
    pub fn destination(&self) -> &str {
        self.endpoints.wrap.as_str()
    }

    /// Describes how new keys are made.
    pub fn explain(&self) -> String {
        format!(
            "a random {}-byte key, sent to {}",
            self.key_length,
            self.destination()
        )
    }

    /// Generates and wraps a data key. The caller must unwrap it once before using it.
    pub fn wrap(&self, transport: &dyn Transport) -> Result<WrappedKey, Error> {
        if self.key_length < MINIMUM_LENGTH {
            return Err(Error::Configuration(format!(
                "key_length must be at least {MINIMUM_LENGTH} to encrypt new data"
            )));
        }
        let key =
            random::bytes(self.key_length).map_err(|error| Error::Transport(error.to_string()))?;
        let key = Secret::new(key);
        let body = fields::wrap_body(&self.service, &encoding::encode(&key, self.encoding));
        let response = transport
            .post(self.destination(), &body)?
            .for_component(&key)?;
        let result = match self.component.wrap_metadata(&self.given, &response) {
            Err(CallError::Guest { message, .. }) => return Err(Error::Response(message)),
            result => result?,
        };
        metadata::check_new(
            self.component.name(),
            &result.answer,
            self.component.limits(),
        )
        .map_err(|error| CallError::contract(error.to_string()))?;
        Ok(WrappedKey {
            key,
            metadata: result.answer,
            usage: result.usage,
        })
    }

    /// Recovers the data key of untrusted metadata.
    pub fn unwrap(&self, transport: &dyn Transport, stored: &str) -> Result<Secret, Error> {
        let (url, body, _) = self.unwrap_request(stored)?;
        transport.post(&url, &body.into())?.key(&self.service)
    }

    /// Returns the URL and body that [`Protocol::unwrap`] would send, and the resources
    /// that the component used.
    pub fn unwrap_request(&self, stored: &str) -> Result<(String, String, Usage), Error> {
        let stored =
            metadata::for_component(self.component.name(), stored, self.component.limits())
                .map_err(|error| Error::Metadata(error.to_string()))?;
        let result = match self.component.unwrap_request(&self.given, &stored) {
            Err(CallError::Guest {
                kind: ErrorKind::InvalidMetadata,
                message,
            }) => return Err(Error::Metadata(message)),
            result => result?,
        };
        let url = self
            .endpoints
            .unwrap_url(result.answer.version.as_deref())?;
        let body = fields::unwrap_body(&self.service, &result.answer.fields)?;
        Ok((url, body, result.usage))
    }
}
