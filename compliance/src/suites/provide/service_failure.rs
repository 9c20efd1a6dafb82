//! Fails each request of a network key provider in turn. A key from an error page is known to
//! everyone who gets that page, and is lost once the service recovers.
//!
//! At first only that request fails, so that a fallback works. If the provider then sends more, those
//! fail too in a second call, so that its retries run out.
//!
//! The calls are those for a new key, for its metadata, and for each case with a known key. Each
//! must return an error, or the key that its metadata gives while the service works.

use keyhost_sandbox::observer::Outage;

use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::{Context, with_decryption_keys};
use crate::interruption::{self, Interruption};
use crate::service::Variation;
use crate::skip::Skip;
use crate::subject::{FailureKind, Provided, Settings};

/// A provider may have a branch for any status, such as one that takes 404 for "no key yet". These
/// are the errors that key services and their proxies commonly return.
const FAILURES: [Outage; 17] = [
    Outage::Status(403),
    Outage::Status(503),
    Outage::Status(400),
    Outage::Status(401),
    Outage::Status(404),
    Outage::Status(408),
    Outage::Status(409),
    Outage::Status(410),
    Outage::Status(412),
    Outage::Status(422),
    Outage::Status(429),
    Outage::Status(500),
    Outage::Status(502),
    Outage::Status(504),
    Outage::Page(302),
    Outage::Page(401),
    Outage::Unreachable,
];

const EXPECTED: &str = "an error, or the key that the metadata gives while the service works";

pub(super) fn check(context: &Context<'_>) -> CheckResult {
    let (settings, first) = context.request_new_key()?;
    let decrypting = with_decryption_keys(&settings);
    let is_recoverable = |new: &Provided| {
        context
            .subject
            .provide(&decrypting, new.decision.metadata.as_deref())
            .is_ok_and(|recovered| recovered.key == new.key)
    };
    if !is_recoverable(&first) {
        return Err(Skip::blocked("the provide case does not round-trip"));
    }

    let mut trials = Trials {
        context,
        findings: Vec::new(),
        count: 0,
    };
    if let Some(metadata) = &first.decision.metadata {
        let is_same = |stored: &Provided| stored.key == first.key;
        trials.run("a stored key", &decrypting, Some(metadata), is_same);
    }
    for case in context.until_timeout(&context.cases()?.metadata) {
        if case.valid
            && let Some(key) = &case.decryption_key
            && let Ok(settings) = context.settings(&case.attributes)
        {
            let is_known = |stored: &Provided| stored.key == *key;
            trials.run(&case.name, &settings, case.metadata.as_deref(), is_known);
        }
    }
    trials.run("a new key", &settings, None, is_recoverable);

    match trials.count {
        0 => not_applicable("no request to a service was seen"),
        count => completed(trials.findings, format!("{count} failed requests")),
    }
}

struct Trials<'a> {
    context: &'a Context<'a>,
    findings: Vec<Finding>,
    count: usize,
}

impl Trials<'_> {
    /// Repeats a call with each failure of each request, until it returns a wrong key.
    fn run(
        &mut self,
        name: &str,
        settings: &Settings,
        metadata: Option<&str>,
        is_right: impl Fn(&Provided) -> bool,
    ) {
        let context = self.context;
        let provide = || context.subject.provide(settings, metadata);

        // Other checks report a call that is wrong even if the service works.
        let (usual, traffic) = context.service.watch(Variation::None, provide);
        if !usual.is_ok_and(|provided| is_right(&provided)) {
            return;
        }

        for failing in context.until_timeout(Interruption::all(&FAILURES, traffic.requests)) {
            self.count += 1;
            let outage = interruption::describe(failing.outage);
            let number = failing.after + 1;
            let trials = [
                (
                    failing.losing_one_response(),
                    format!("{outage} for request {number}"),
                ),
                (failing.losing_responses(), failing.to_string()),
            ];

            for (variation, condition) in trials {
                let (result, traffic) = context.service.watch(variation, provide);
                match result {
                    Ok(provided) if !is_right(&provided) => {
                        let case = format!("{name}, if {condition}");
                        self.findings
                            .push(Finding::new(case, EXPECTED, "another key"));
                        return;
                    }
                    // A crash loses no data, so it does not fail the component.
                    Err(failure)
                        if matches!(failure.kind, FailureKind::Trap | FailureKind::Limit) =>
                    {
                        context.note(&format!("if {outage}, {}", failure.message));
                    }
                    _ => {}
                }

                if traffic.requests <= number {
                    break;
                }
            }
        }
    }
}
