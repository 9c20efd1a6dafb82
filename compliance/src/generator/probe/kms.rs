//! Asks a KMS component for its requests, and answers the wrap request from the case file.

use std::sync::OnceLock;

use keyhost::key_provider::kms::{
    Error, KmsComponent, Protocol, Response as HttpResponse, Rule, Transport,
};
use keyhost_policy::descriptor::Attribute;
use keyhost_secrets::secret::Secret;
use serde_json::{Map, Value};

use super::{KeySource, Probe, Refusal, Response, Written, digest};
use crate::generator::block::TrialBlock;
use crate::generator::request::ObservedRequest;
use crate::hosted::{self, HostedKms};
use crate::kms::Exchange;
use crate::subject::Kms;

/// The length below which a value could appear in a response by chance.
const SHORTEST_ECHO: usize = 3;

pub(super) struct KmsProbe<'a> {
    component: &'a KmsComponent,
    exchanges: &'a [Exchange],
    /// The first block that had an example wrap request, and the example response.
    pub(super) example: OnceLock<(TrialBlock, Value)>,
}

/// Answers a wrap request with the result of a function of its URL and body.
struct Responder<F>(F);

impl<F: Fn(&str, &Map<String, Value>) -> Option<Value>> Transport for Responder<F> {
    fn post(&self, url: &str, body: &Secret) -> Result<HttpResponse, Error> {
        let Self(respond) = self;
        let request = serde_json::from_slice(body.expose()).unwrap_or_default();
        let response = respond(url, &request)
            .ok_or_else(|| Error::Transport("no example response".to_owned()))?;

        Ok(HttpResponse::new(
            200,
            response.to_string().into(),
            Vec::new(),
        ))
    }
}

impl<'a> KmsProbe<'a> {
    pub(super) fn new(hosted: &'a HostedKms) -> Option<Self> {
        Some(Self {
            component: hosted.component()?,
            exchanges: &hosted.replay().exchanges,
            example: OnceLock::new(),
        })
    }

    pub(super) fn sees(&self, attribute: &Attribute) -> bool {
        self.component.sees(&attribute.name)
    }

    pub(super) fn configure(
        &self,
        probe: &Probe<'_>,
        block: &TrialBlock,
    ) -> Result<Protocol, Refusal> {
        let settings = block
            .settings(probe.descriptor)
            .map_err(Refusal::Rejected)?;

        probe.spend(2);
        let mut protocol = self
            .component
            .configure(&settings.attributes)
            .map_err(|error| classify_configuration(probe, &error))?;

        // Which stored values are approved depends on the operator's grants.
        protocol.approve_any_stored_value();
        Ok(protocol)
    }

    pub(super) fn run(&self, probe: &Probe<'_>, block: &TrialBlock) -> Result<Response, Refusal> {
        hosted::take_log();
        let protocol = self.configure(probe, block)?;

        let respond = |url: &str, request: &_| self.response(probe, block, url, request);
        let written = match wrap(probe, &protocol, respond) {
            Ok(written) => Some(written),
            // The example response may not fit this block.
            Err(Refusal::Failed(_) | Refusal::Rejected(_)) => None,
            Err(refusal) => return Err(refusal),
        };

        let request = written.as_ref().map(|written| match &written.key {
            KeySource::ObservedRequest(request) => Some(request),
            KeySource::Recipe(_) => None,
        });
        let metadata = written.as_ref().map(|written| &written.metadata);
        Ok(Response {
            effect: digest(&(protocol.service().attributes(), request)),
            remarks: digest(&(metadata, hosted::take_log())),
            written,
            has_trapped: false,
        })
    }

    pub(super) fn read(
        &self,
        probe: &Probe<'_>,
        block: &TrialBlock,
        metadata: &str,
    ) -> Result<KeySource, Refusal> {
        unwrap(probe, &self.configure(probe, block)?, metadata)
    }

    /// The example response to a wrap request. Without one, it is the first example, changed to
    /// echo the values of this block.
    fn response(
        &self,
        probe: &Probe<'_>,
        block: &TrialBlock,
        url: &str,
        request: &Map<String, Value>,
    ) -> Option<Value> {
        if let Some(exchange) = self
            .exchanges
            .iter()
            .find(|exchange| exchange.matches(url, request))
        {
            let response = Value::from(exchange.response.clone());
            self.example
                .get_or_init(|| (block.clone(), response.clone()));
            return Some(response);
        }

        let (original, mut response) = self.example.get()?.clone();
        for attribute in block.differences(&original, &probe.attributes) {
            if let (Some(Value::String(from)), Some(Value::String(to))) =
                (original.value(attribute), block.value(attribute))
                && from.len() >= SHORTEST_ECHO
            {
                replace(
                    &mut response,
                    from.trim_end_matches('/'),
                    to.trim_end_matches('/'),
                );
            }
        }

        Some(response)
    }
}

pub(super) fn wrap(
    probe: &Probe<'_>,
    protocol: &Protocol,
    respond: impl Fn(&str, &Map<String, Value>) -> Option<Value>,
) -> Result<Written, Refusal> {
    probe.spend(1);
    let metadata = protocol
        .wrap(&Responder(respond))
        .map_err(|error| classify(probe, &error))?
        .metadata;

    Ok(Written {
        key: unwrap(probe, protocol, &metadata)?,
        metadata: Some(metadata),
    })
}

fn unwrap(probe: &Probe<'_>, protocol: &Protocol, metadata: &str) -> Result<KeySource, Refusal> {
    probe.spend(1);
    let refusal = |error| classify(probe, &error);
    let (mut parts, _) = protocol.stored_parts(metadata).map_err(refusal)?;
    let (url, body) = protocol.unwrap_request_of(&mut parts).map_err(refusal)?;

    Ok(KeySource::ObservedRequest(ObservedRequest::of_kms(
        protocol.service(),
        url,
        &body,
        parts,
    )))
}

fn classify_configuration(probe: &Probe<'_>, error: &Error) -> Refusal {
    match (error, classify(probe, error)) {
        // The component wrote invalid JSON, which no value excuses.
        (Error::Violation(Rule::Description, _), refusal) => refusal,
        (Error::Violation(Rule::Urls | Rule::FixedFields | Rule::KeyId, _), refusal) => {
            Refusal::Unpaired(refusal.to_string())
        }
        (_, Refusal::Failed(message)) => Refusal::Rejected(message),
        (_, refusal) => refusal,
    }
}

fn classify(probe: &Probe<'_>, error: &Error) -> Refusal {
    match error {
        Error::Component(error) => probe.classify(error.clone()),
        Error::Metadata(cause) => Refusal::Failed(format!("invalid metadata: {cause}")),
        other => Refusal::Failed(other.to_string()),
    }
}

fn replace(value: &mut Value, from: &str, to: &str) {
    match value {
        // One replacement, so that an untrusted case file cannot make the response grow much.
        Value::String(text) if !from.is_empty() => *text = text.replacen(from, to, 1),
        Value::Array(items) => {
            for item in items {
                replace(item, from, to);
            }
        }
        Value::Object(map) => {
            for item in map.values_mut() {
                replace(item, from, to);
            }
        }
        _ => {}
    }
}
