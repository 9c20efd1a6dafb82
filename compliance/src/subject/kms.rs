//! The part of the interface that only KMS components have.

use serde_json::Value;

use super::{Failure, Provided, Settings};
use crate::kms::{Replay, Server, StoredParts};

/// The interface that a host implements to test a KMS component.
pub trait Kms {
    /// The example KMS requests and responses from the case file.
    fn replay(&self) -> &Replay;

    /// Validates the component's authentication scheme and attributes.
    fn validate(&self) -> Result<(), KmsFailure>;

    /// Generates and wraps a data key.
    fn wrap(&self, settings: &Settings, server: Server<'_>) -> Result<Provided, KmsFailure>;

    /// Unwraps the data key of `metadata`.
    fn unwrap(
        &self,
        settings: &Settings,
        metadata: &str,
        server: Server<'_>,
    ) -> Result<Vec<u8>, KmsFailure>;

    /// The component's description of the service, as a JSON object whose keys are the attribute
    /// names of a `kms` grant. `None` if there is no valid description.
    #[doc(hidden)]
    fn description(&self, _settings: &Settings) -> Option<Value> {
        None
    }

    /// The field for the data key, if the operator must confirm it.
    #[doc(hidden)]
    fn unknown_key_field(&self, _settings: &Settings) -> Option<String> {
        None
    }

    /// Checks that the unwrap request names the key of the wrap request.
    #[doc(hidden)]
    fn check_key_is_named(&self, _settings: &Settings) -> Result<(), KmsFailure> {
        Ok(())
    }

    /// Whether the component implements `kms-provider` rather than `kms-provider-v2`. If so, its
    /// exchanges need not state an `encoding`.
    #[doc(hidden)]
    fn is_first_interface(&self) -> bool {
        true
    }

    /// The parts of the unwrap request that the component takes from `metadata`.
    #[doc(hidden)]
    fn stored_parts(
        &self,
        _settings: &Settings,
        _metadata: &str,
    ) -> Option<Result<StoredParts, Failure>> {
        None
    }

    /// Whether another value of an attribute, such as one of `others`, changes or prevents a
    /// request. `None` if that cannot be tested, for example because the component accepts no other
    /// value.
    #[doc(hidden)]
    fn reaches_request(
        &self,
        _settings: &Settings,
        _attribute: &str,
        _others: &[Value],
        _metadata: Option<&str>,
    ) -> Option<bool> {
        None
    }
}

/// A KMS component's failure, and the rule that the component violated, if any.
#[derive(Clone, Debug)]
pub struct KmsFailure {
    pub(crate) failure: Failure,
    pub(crate) check: Option<&'static str>,
}

impl KmsFailure {
    /// `check` is the ID of the check for the rule that the component violated, if any.
    pub fn new(failure: Failure, check: Option<&'static str>) -> Self {
        Self { failure, check }
    }

    /// Returns the underlying failure and discards the check ID.
    pub fn into_failure(self) -> Failure {
        self.failure
    }
}
