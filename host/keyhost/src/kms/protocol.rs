//! Wrapping and unwrapping a data key, independent of how requests are sent.

pub(super) mod body;
pub(super) mod http;
pub(super) mod reason;
pub(super) mod response;

use keyhost_policy::kms::Service;
use keyhost_sandbox::plugins::component::{Component, Given, Usage};
use keyhost_sandbox::plugins::error::{CallError, ErrorKind};
use keyhost_secrets::crypto::encoding::{self, Encoding};
use keyhost_secrets::crypto::random;
use keyhost_secrets::secret::Secret;

use super::credentials::scheme::Scheme;
use super::description::endpoints::Endpoints;
use super::description::fixed::{self, ApprovedValues};
use super::description::key_field;
use super::error::Error;
use super::interface::{self, StoredParts};
use crate::keys::key_provider::graph::weakness::MINIMUM_LENGTH;
use crate::keys::key_provider::metadata;
use response::Response;

/// Sends requests to a KMS.
pub trait Transport {
    /// Authenticates and posts a JSON body. It must not follow redirects.
    fn post(&self, url: &str, body: &Secret) -> Result<Response, Error>;
}

/// Wraps and unwraps data keys for one KMS block, according to its validated service description.
pub struct Protocol {
    pub(super) component: Component,
    pub(super) given: Given,
    pub(super) service: Service,
    pub(super) scheme: Scheme,
    /// The host name in the component's wrap URL, before any `endpoint_override` is applied.
    pub(super) host: String,
    pub(super) endpoints: Endpoints,
    pub(super) encoding: Encoding,
    pub(super) key_length: usize,
    /// The values that stored metadata may supply. `None` for trusted components, whose stored
    /// values the host does not restrict.
    pub(super) approved_values: Option<ApprovedValues>,
}

/// The bodies of an unwrap request.
pub(super) struct Bodies {
    current: String,
    /// If the metadata names no key, each key that the block used earlier, with its body.
    earlier: Vec<(String, String)>,
}

/// A new data key.
#[derive(Debug)]
#[non_exhaustive]
pub struct WrappedKey {
    /// The plaintext data key.
    pub key: Secret,
    /// The metadata to store.
    pub metadata: String,
    /// The resources that the component used.
    pub usage: Usage,
}

impl Protocol {
    /// The description of the service, which the operator approves with a `kms` grant.
    pub fn service(&self) -> &Service {
        &self.service
    }

    /// The URL that receives new data keys.
    pub fn destination(&self) -> &str {
        self.endpoints.wrap.as_str()
    }

    /// Describes how new keys are generated.
    pub fn explain(&self) -> String {
        format!(
            "a random {}-byte key, sent to {}",
            self.key_length,
            self.destination()
        )
    }

    /// Generates and wraps a data key. Before using the key, the caller must unwrap it once to
    /// check that the metadata recovers it.
    pub fn wrap(&self, transport: &dyn Transport) -> Result<WrappedKey, Error> {
        if self.key_length < MINIMUM_LENGTH {
            return Err(Error::Configuration(format!(
                "key_length must be at least {MINIMUM_LENGTH} to encrypt new data"
            )));
        }

        let key = random::bytes(self.key_length)
            .map(Secret::new)
            .map_err(|error| Error::Transport(error.to_string()))?;
        let body = body::wrap(&self.service, &encoding::encode(&key, self.encoding));
        let response = transport
            .post(self.destination(), &body)?
            .for_component(&key)?;

        let interface = interface::of(&self.component);
        let result = match interface.metadata(&self.component, &self.given, &response) {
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

    /// Recovers the data key from `stored` metadata, which is untrusted.
    pub fn unwrap(&self, transport: &dyn Transport, stored: &str) -> Result<Secret, Error> {
        let (url, bodies) = self.unwrap_requests(stored)?;
        self.send_unwrap(transport, &url, &bodies)
            .map_err(|(error, _)| error)
    }

    /// The URL, and a body for each approved key that may have wrapped the data key.
    pub(super) fn unwrap_requests(&self, stored: &str) -> Result<(String, Bodies), Error> {
        let (mut parts, _) = self.stored_parts(stored)?;
        self.unwrap_requests_of(&mut parts)
    }

    /// Tries each key. If all fail, returns the current key's error, and a line for each other key.
    pub(super) fn send_unwrap(
        &self,
        transport: &dyn Transport,
        url: &str,
        bodies: &Bodies,
    ) -> Result<Secret, (Error, Vec<String>)> {
        let send = |body: &String| {
            let response = transport.post(url, &body.clone().into())?;
            response.key(&self.service, &format!("{url}/{body}"))
        };
        let error = match send(&bodies.current) {
            Ok(key) => return Ok(key),
            Err(error) => error,
        };

        // Services differ in how they refuse the wrong key, but these failures concern every key.
        if matches!(
            error,
            Error::Transport(_) | Error::Status(401 | 429 | 502.., _)
        ) {
            return Err((error, Vec::new()));
        }

        let mut others = Vec::new();
        for (name, body) in &bodies.earlier {
            match send(body) {
                Ok(key) => return Ok(key),
                Err(error) => others.push(format!("with the earlier key {name:?}: {error}")),
            }
        }
        Err((error, others))
    }

    /// Checks that a component of the first interface names the key when it unwraps `stored`. Only
    /// the compliance suite requires this, so that installed components keep working.
    #[doc(hidden)]
    pub fn check_key_is_named(&self, stored: &str) -> Result<(), Error> {
        let (parts, _) = self.stored_parts(stored)?;
        fixed::check_key_is_named(
            &self.service,
            &self.endpoints,
            &self.given.attributes,
            parts.fields,
        )
    }

    /// The field for the data key, if the operator must confirm it.
    #[doc(hidden)]
    pub fn unknown_key_field(&self) -> Option<&str> {
        (!key_field::is_known(&self.service)).then_some(&self.service.key_field)
    }

    /// Returns the URL and body that [`Protocol::unwrap`] would send first, and the resources
    /// that the component used.
    pub fn unwrap_request(&self, stored: &str) -> Result<(String, String, Usage), Error> {
        let (mut parts, usage) = self.stored_parts(stored)?;
        let (url, body) = self.unwrap_request_of(&mut parts)?;
        Ok((url, body, usage))
    }

    /// The URL and body of the unwrap request with these stored values.
    #[doc(hidden)]
    pub fn unwrap_request_of(&self, parts: &mut StoredParts) -> Result<(String, String), Error> {
        let (url, bodies) = self.unwrap_requests_of(parts)?;
        Ok((url, bodies.current))
    }

    fn unwrap_requests_of(&self, parts: &mut StoredParts) -> Result<(String, Bodies), Error> {
        let stored = parts.clone();
        let earlier_keys = match &self.approved_values {
            Some(approved) => approved.enforce(&self.service, &mut parts.fields)?,
            None => Vec::new(),
        };

        let url = self.endpoints.unwrap_url(parts.version.as_deref())?;
        let current = body::unwrap(&self.service, parts)?;

        let mut earlier = Vec::new();
        for (name, key) in earlier_keys {
            let mut parts = stored.clone();
            parts.fields.push((name, key.clone()));
            earlier.push((key, body::unwrap(&self.service, &parts)?));
        }
        Ok((url, Bodies { current, earlier }))
    }

    /// The values that the component extracts from stored metadata, before the host validates them.
    #[doc(hidden)]
    pub fn stored_parts(&self, stored: &str) -> Result<(StoredParts, Usage), Error> {
        let stored =
            metadata::for_component(self.component.name(), stored, self.component.limits())
                .map_err(|error| Error::Metadata(error.to_string()))?;

        match interface::of(&self.component).stored_parts(&self.component, &self.given, &stored) {
            Err(Error::Component(CallError::Guest {
                kind: ErrorKind::InvalidMetadata,
                message,
            })) => Err(Error::Metadata(message)),
            result => result,
        }
    }

    /// Stops checking the field values in stored metadata against the grants. This is for the
    /// compliance suite, whose cases can hold values that only an earlier grant would approve.
    #[doc(hidden)]
    pub fn approve_any_stored_value(&mut self) {
        self.approved_values = None;
    }
}
