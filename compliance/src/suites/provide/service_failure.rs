//! Fails each request of a network key provider in turn. A key from an error page is known to
//! everyone who gets that page, and is lost once the service recovers.
//!
//! At first only that request fails, so that a fallback works. If the provider then sends more, those
//! fail too in a second call, so that its retries run out.
//!
//! The calls are those for a new key, for its metadata, and for each case with a known key. Each
//! must return an error, or the key that its metadata gives while the service works. An outage says
//! nothing about the metadata, so its error must not be invalid-metadata.

use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::{Context, with_decryption_keys};
use crate::interruption::{self, FAILURES, Interruption, OUTAGES};
use crate::service::Variation;
use crate::skip::Skip;
use crate::subject::{FailureKind, Provided, Settings};

const EXPECTED: &str = "an error, or the key that the metadata gives while the service works; check the status of each response before you use its body";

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
    /// Repeats a call with each failure of each request, until its result is wrong.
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
                    Err(failure)
                        if failure.kind == FailureKind::InvalidMetadata
                            && OUTAGES.contains(&failing.outage) =>
                    {
                        self.findings.push(Finding::new(
                            format!("{name}, if {condition}"),
                            "a plain failure, so that nobody takes the data for damaged; return invalid-metadata only for the status with which the service rejects a stored value",
                            "invalid-metadata",
                        ));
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
