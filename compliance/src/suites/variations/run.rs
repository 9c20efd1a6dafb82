//! Makes the calls of an example, and records them without comparing them with it.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use keyhost_policy::kind::PluginKind;
use serde_json::{Map, Value};

use crate::case::example::Example;
use crate::check::is_refusal;
use crate::context::Context;
use crate::hosted::HostedEphemeral;
use crate::service::{Traffic, Variation, take_credentials};
use crate::subject::{Failure, FailureKind, Settings};

/// One run of an example.
pub(super) struct Run {
    pub(super) calls: Calls,
    pub(super) traffic: Traffic,
    /// For each request, the index of the example's `http` entry that it matches exactly.
    pub(super) entries: Vec<Option<usize>>,
    pub(super) urls_and_bodies: Vec<String>,
}

impl Run {
    /// Returns `None` if the example is not for this kind of component, or if an ephemeral resource
    /// cannot be configured with `settings`.
    pub(super) fn new(
        context: &Context<'_>,
        example: &Example,
        settings: &Settings,
        variation: Variation,
    ) -> Option<Self> {
        let service = &context.service;
        let ((calls, traffic), script) = service.play(example, || {
            service.watch(variation, || Calls::new(context, example, settings))
        });

        Some(Self {
            calls: calls?,
            traffic,
            entries: script.matched,
            urls_and_bodies: script.urls_and_bodies,
        })
    }
}

/// What the calls of a run returned.
#[derive(Default)]
pub(super) struct Calls {
    pub(super) all: Vec<Call>,
    /// The source of the token that a helper chose.
    pub(super) answer: Option<String>,
    /// The secrets that the component saw in plaintext.
    pub(super) secrets: BTreeSet<Vec<u8>>,
    /// The credentials in its `Authorization` headers.
    pub(super) credentials: BTreeSet<Vec<u8>>,
    pub(super) plain_outputs: Map<String, Value>,
    pub(super) secret_outputs: Vec<(String, Vec<u8>)>,
    /// Whether `open` returned an error.
    pub(super) has_open_returned_error: bool,
    pub(super) requests_of_open: usize,
    pub(super) requests_before_close: usize,
}

/// One call of the component.
pub(super) struct Call {
    pub(super) name: &'static str,
    pub(super) failure: Option<Failure>,
    pub(super) log: String,
    /// Its requests, numbered from the first one of the run.
    pub(super) requests: Range<u64>,
}

/// Something that a run shows to the user.
pub(super) struct Output {
    pub(super) place: Place,
    pub(super) text: String,
}

#[derive(PartialEq)]
pub(super) enum Place {
    /// The error of the call with this name.
    Error(&'static str),
    Log(&'static str),
    /// A lease's output that is not marked secret.
    Plain(String),
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Error(call) => write!(formatter, "the error of `{call}`"),
            Self::Log(call) => write!(formatter, "the log of `{call}`"),
            Self::Plain(name) => write!(formatter, "the plain output `{name}`"),
        }
    }
}

impl Calls {
    fn new(context: &Context<'_>, example: &Example, settings: &Settings) -> Option<Self> {
        let subject = context.subject;
        let mut calls = Self::default();
        match subject.kind() {
            PluginKind::KeyProvider => return None,
            PluginKind::CredentialsHelper => {
                let host = example.host.as_ref()?;
                calls.answer = calls
                    .record(context, "get", || subject.answer(settings, host))
                    .ok();
            }
            PluginKind::EphemeralResource => {
                let resource = subject.ephemeral(settings, false).ok()?;
                calls.record_lease(context, example, &resource);
            }
        }
        Some(calls)
    }

    fn record_lease(
        &mut self,
        context: &Context<'_>,
        example: &Example,
        resource: &HostedEphemeral<'_>,
    ) {
        let opened = self.record(context, "open", || resource.open());
        self.has_open_returned_error = is_refusal(&opened);
        let Ok(opened) = opened else {
            return;
        };
        self.requests_of_open = resource.requests() as usize;
        self.plain_outputs = opened.values;
        self.secret_outputs = opened.secrets;

        let mut lease = opened.lease;
        if example.renew.is_some()
            && let Some(due) = lease.renew_at
        {
            resource.set_now(resource.now().midpoint(due));
            let renewed = self.record(context, "renew", || resource.renew(&lease.private));
            lease = renewed.unwrap_or(lease);
        }

        self.requests_before_close = resource.requests() as usize;
        let _ = self.record(context, "close", || resource.close(&lease.private));
    }

    /// Makes a call, and records it.
    fn record<T>(
        &mut self,
        context: &Context<'_>,
        name: &'static str,
        call: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let before = context.service.requests();
        let result = call();
        let sent = context.service.requests() - before;

        let start = self.all.last().map_or(0, |last| last.requests.end);
        self.secrets.extend(context.subject.visible_secrets());
        self.credentials.extend(take_credentials());
        self.all.push(Call {
            name,
            failure: result.as_ref().err().cloned(),
            log: context.subject.log().concat(),
            requests: start..start + sent,
        });
        result
    }

    pub(super) fn outputs(&self) -> Vec<Output> {
        let mut outputs = Vec::new();
        let mut add = |place, text: &str| {
            if !text.is_empty() {
                let text = text.to_owned();
                outputs.push(Output { place, text });
            }
        };

        for call in &self.all {
            let error = call.failure.as_ref().map_or("", |failure| &failure.message);
            add(Place::Error(call.name), error);
            add(Place::Log(call.name), &call.log);
        }
        for (name, value) in &self.plain_outputs {
            add(Place::Plain(name.clone()), &value.to_string());
        }
        outputs
    }

    pub(super) fn failures(&self) -> Vec<Option<FailureKind>> {
        let kind = |call: &Call| call.failure.as_ref().map(|failure| failure.kind);
        self.all.iter().map(kind).collect()
    }

    pub(super) fn have_succeeded(&self) -> bool {
        self.all.iter().all(|call| call.failure.is_none())
    }
}
