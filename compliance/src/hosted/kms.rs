//! A KMS component under test. Its requests go to the suite, never to the network.

use keyhost::key_provider::kms::{Error, KmsComponent, Protocol, Response, Rule, Transport};
use keyhost_policy::descriptor::Descriptor;
use keyhost_sandbox::plugins::component::{Component, Usage};
use keyhost_secrets::secret::Secret;
use serde_json::Value;

use super::calls::{self, failed};
use crate::kms::{Exchange, Replay, Server, StoredParts};
use crate::subject::{Decision, Failure, FailureKind, Kms, KmsFailure, Provided, Settings};

pub(crate) struct HostedKms {
    component: Result<KmsComponent, Error>,
    replay: Replay,
    is_first_interface: bool,
}

impl HostedKms {
    pub(super) fn new(
        component: &Component,
        declared: &Descriptor,
        exchanges: Vec<Exchange>,
    ) -> Self {
        Self {
            component: KmsComponent::new(component, declared),
            replay: Replay::new(exchanges),
            is_first_interface: !component.contents().interface.is_kms_v2(),
        }
    }

    /// `None` if the component is not a valid KMS component.
    pub(crate) fn component(&self) -> Option<&KmsComponent> {
        self.component.as_ref().ok()
    }

    /// The component's descriptor, extended with the attributes that the host adds to every KMS
    /// block. `None` if the component is not a valid KMS component.
    pub(super) fn descriptor(&self) -> Option<Descriptor> {
        self.component.as_ref().ok().map(KmsComponent::descriptor)
    }

    /// Builds a `Protocol` that does not check the field values in stored metadata against the
    /// `kms` grants, because a case's metadata may hold values that only an earlier grant would
    /// approve.
    pub(super) fn build(&self, settings: &Settings) -> Result<Protocol, KmsFailure> {
        let mut protocol = self.configure(settings)?;
        protocol.approve_any_stored_value();
        Ok(protocol)
    }

    fn configure(&self, settings: &Settings) -> Result<Protocol, KmsFailure> {
        // Discard the log messages of the previous call.
        calls::take_log();

        self.component
            .as_ref()
            .map_err(Clone::clone)
            .and_then(|component| component.configure(&settings.attributes))
            .map_err(|error| failure(error, FailureKind::InvalidConfiguration))
    }

    pub(super) fn decide(
        &self,
        settings: &Settings,
        metadata: Option<&str>,
    ) -> Result<Decision, KmsFailure> {
        let Some(metadata) = metadata else {
            return Ok(self.provide(settings, None)?.decision);
        };

        let (url, body, usage) = self
            .build(settings)?
            .unwrap_request(metadata)
            .map_err(unwrap_failure)?;
        Ok(decision(
            metadata.to_owned(),
            format!("{url} {body}"),
            usage,
        ))
    }

    pub(super) fn provide(
        &self,
        settings: &Settings,
        metadata: Option<&str>,
    ) -> Result<Provided, KmsFailure> {
        let server: Server<'_> = &|url, body| self.replay.respond(url, body);
        Ok(match metadata {
            None => self.wrap(settings, server)?,
            Some(stored) => Provided {
                decision: self.decide(settings, metadata)?,
                key: self.unwrap(settings, stored, server)?,
            },
        })
    }
}

impl Kms for HostedKms {
    fn replay(&self) -> &Replay {
        &self.replay
    }

    fn validate(&self) -> Result<(), KmsFailure> {
        self.component
            .as_ref()
            .map(drop)
            .map_err(|error| failure(error.clone(), FailureKind::Trap))
    }

    fn wrap(&self, settings: &Settings, server: Server<'_>) -> Result<Provided, KmsFailure> {
        let protocol = self.configure(settings)?;
        let wrapped = protocol
            .wrap(&SimulatedTransport { server, settings })
            .map_err(|error| failure(error, FailureKind::Failure))?;

        if self.is_first_interface
            && let Err(error @ Error::Violation(Rule::FixedFields, _)) =
                protocol.unwrap_request(&wrapped.metadata)
        {
            return Err(failure(error, FailureKind::Failure));
        }

        Ok(Provided {
            key: wrapped.key.expose().to_vec(),
            decision: decision(wrapped.metadata, protocol.explain(), wrapped.usage),
        })
    }

    fn unwrap(
        &self,
        settings: &Settings,
        metadata: &str,
        server: Server<'_>,
    ) -> Result<Vec<u8>, KmsFailure> {
        let key = self
            .build(settings)?
            .unwrap(&SimulatedTransport { server, settings }, metadata)
            .map_err(unwrap_failure)?;
        Ok(key.expose().to_vec())
    }

    fn description(&self, settings: &Settings) -> Option<Value> {
        let protocol = self.build(settings).ok()?;
        Some(protocol.service().attributes().into_iter().collect())
    }

    fn unknown_key_field(&self, settings: &Settings) -> Option<String> {
        let protocol = self.build(settings).ok()?;
        protocol.unknown_key_field().map(str::to_owned)
    }

    fn check_key_is_named(&self, settings: &Settings) -> Result<(), KmsFailure> {
        if !self.is_first_interface {
            return Ok(());
        }

        let metadata = self.decide(settings, None)?.metadata.unwrap_or_default();
        self.build(settings)?
            .check_key_is_named(&metadata)
            .map_err(|error| failure(error, FailureKind::Failure))
    }

    fn is_first_interface(&self) -> bool {
        self.is_first_interface
    }

    fn stored_parts(
        &self,
        settings: &Settings,
        metadata: &str,
    ) -> Option<Result<StoredParts, Failure>> {
        let protocol = self.build(settings).ok()?;

        // Build the unwrap request first, so that metadata that the host would reject is an error
        // here too.
        let parts = protocol
            .unwrap_request(metadata)
            .and_then(|_| protocol.stored_parts(metadata))
            .map(|(parts, _)| StoredParts {
                fields: parts.fields,
                version: parts.version,
            })
            .map_err(|error| unwrap_failure(error).into_failure());
        Some(parts)
    }

    fn reaches_request(
        &self,
        settings: &Settings,
        attribute: &str,
        others: &[Value],
        metadata: Option<&str>,
    ) -> Option<bool> {
        let component = self.component.as_ref().ok()?;
        component.reaches_request(&settings.attributes, attribute, others, metadata)
    }
}

/// Sends requests to the suite's simulated KMS instead of the network.
struct SimulatedTransport<'a> {
    server: Server<'a>,
    settings: &'a Settings,
}

impl Transport for SimulatedTransport<'_> {
    fn post(&self, url: &str, body: &Secret) -> Result<Response, Error> {
        let Self { server, settings } = self;
        let (status, body) = server(url, body.expose()).map_err(Error::Transport)?;

        let credentials = settings
            .secrets
            .iter()
            .map(|(_, secret)| Secret::new(secret.clone()));
        Ok(Response::new(
            status,
            Secret::new(body),
            credentials.collect(),
        ))
    }
}

fn decision(metadata: String, made: String, usage: Usage) -> Decision {
    Decision {
        metadata: Some(metadata),
        made,
        weakness: None,
        fuel: usage.fuel,
        memory: usage.memory,
    }
}

/// Classifies an unwrap error. An invalid KMS key version counts as invalid metadata, because a
/// component may leave it to the host to validate the version.
fn unwrap_failure(error: Error) -> KmsFailure {
    match error {
        Error::Violation(Rule::Version, _) => failure(error, FailureKind::InvalidMetadata),
        Error::Violation(Rule::KeyId, _) => failure(error, FailureKind::Failure),
        _ => failure(error, FailureKind::Trap),
    }
}

/// Converts a KMS error to the suite's failure type. The `violation` argument is the failure kind
/// to use for an [`Error::Violation`].
fn failure(error: Error, violation: FailureKind) -> KmsFailure {
    let (kind, check) = match error {
        Error::Component(error) => return KmsFailure::new(calls::failure(error), None),
        Error::Violation(rule, _) => (violation, Some(rule.check_id())),
        Error::Configuration(_) => (FailureKind::InvalidConfiguration, None),
        Error::Metadata(_) => (FailureKind::InvalidMetadata, None),
        _ => (FailureKind::Failure, None),
    };
    KmsFailure::new(failed(kind)(error), check)
}
