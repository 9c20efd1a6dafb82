//! Makes the calls of an example, and records them without comparing them with it.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::case::example::Example;
use crate::check::is_refusal;
use crate::context::Context;
use crate::service::{Traffic, Variation};
use crate::subject::{Ephemeral, Failure, Kind, Settings, Subject};

/// One run of an example.
pub(super) struct Run {
    pub(super) calls: Calls,
    pub(super) traffic: Traffic,
    /// For each request, the index of the example's `http` entry that it matches exactly.
    pub(super) entries: Vec<Option<usize>>,
}

impl Run {
    /// Returns `None` if the example is not for this kind of component.
    pub(super) fn new(
        context: &Context<'_>,
        example: &Example,
        settings: &Settings,
        variation: Variation,
    ) -> Option<Self> {
        let service = &context.service;
        let ((calls, traffic), script) = service.play(example, || {
            service.watch(variation, || Calls::new(context.subject, example, settings))
        });

        Some(Self {
            calls: calls?,
            traffic,
            entries: script.matched,
        })
    }
}

/// What the calls of a run returned.
#[derive(Default)]
pub(super) struct Calls {
    /// The errors, each with the name of its call.
    pub(super) failures: Vec<(&'static str, Failure)>,
    /// The log of each call, with its name.
    pub(super) logs: Vec<(&'static str, String)>,
    /// The secrets that the component saw in plaintext.
    pub(super) secrets: BTreeSet<Vec<u8>>,
    pub(super) plain_outputs: Map<String, Value>,
    pub(super) secret_outputs: Vec<(String, Vec<u8>)>,
    /// Whether `open` returned an error.
    pub(super) is_refused: bool,
    pub(super) requests_of_open: usize,
    pub(super) requests_before_close: usize,
}

impl Calls {
    fn new(subject: &dyn Subject, example: &Example, settings: &Settings) -> Option<Self> {
        let mut calls = Self::default();
        match subject.kind() {
            Kind::KeyProvider => return None,
            Kind::CredentialsHelper => {
                let answer = subject.answer(settings, example.host.as_ref()?);
                calls.record(subject, "get", answer);
            }
            Kind::EphemeralResource => {
                let resource = subject.ephemeral(settings, false).ok()?;
                calls.record_lease(subject, example, &*resource);
            }
        }
        Some(calls)
    }

    fn record_lease(&mut self, subject: &dyn Subject, example: &Example, resource: &dyn Ephemeral) {
        let opened = resource.open();
        self.is_refused = is_refusal(&opened);
        let Some(opened) = self.record(subject, "open", opened) else {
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
            let renewed = resource.renew(&lease.private);
            lease = self.record(subject, "renew", renewed).unwrap_or(lease);
        }

        self.requests_before_close = resource.requests() as usize;
        self.record(subject, "close", resource.close(&lease.private));
    }

    /// Records the call that has just returned.
    fn record<T>(
        &mut self,
        subject: &dyn Subject,
        call: &'static str,
        result: Result<T, Failure>,
    ) -> Option<T> {
        self.secrets.extend(subject.visible_secrets());
        self.logs.push((call, subject.log().concat()));
        if let Err(failure) = &result {
            self.failures.push((call, failure.clone()));
        }
        result.ok()
    }
}
