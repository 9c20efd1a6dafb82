//! `service/fallback`: fails each request in turn, and lets the provider's next attempt succeed.
//!
//! A provider that falls back to a default key after a 404 encrypts with that key whenever a name is
//! mistyped, and reads whatever someone has encrypted with it. So if a key results, each value of the
//! block must still have reached the service. Every valid block is tried, because the main block may
//! name the default.

use super::Selector;
use crate::check::{CheckResult, Finding, completed_cases};
use crate::context::Context;
use crate::recording::{Baseline, Fault, Observed, ReplayedRequest, RoundTrip};

pub(super) fn check(context: &Context<'_>) -> CheckResult {
    let round_trips = RoundTrip::of_valid_blocks(context)?;

    let mut findings = Vec::new();
    let mut count = 0;
    for call in round_trips.into_iter().flat_map(RoundTrip::calls) {
        count += call.positions().count();
        findings.extend(first_fallback(context, call));
    }
    completed_cases(findings, count, "requests")
}

fn first_fallback(context: &Context<'_>, call: &Baseline) -> Option<Finding> {
    let selectors = Selector::all(context, &call.recording.settings);
    call.with_each_failure(context)
        .iter()
        .find_map(|(fault, replay)| other_master_key(call, &selectors, *fault, replay))
}

fn other_master_key(
    call: &Baseline,
    selectors: &[Selector<'_>],
    fault: Fault,
    replay: &Observed,
) -> Option<Finding> {
    if replay.key.is_err() {
        return None;
    }

    let (usual, name) =
        call.usual.replayed.iter().find_map(|usual| {
            Some((usual, dropped_selector(selectors, usual, replay)?.attribute))
        })?;
    let case = format!("{}, if {fault}", call.name);

    let mut successful = replay.replayed.iter().filter(|request| !request.has_failed);
    if !successful.any(|request| request.position == usual.position) {
        return Some(Finding::new(
            case,
            "an error, or a retry; never go on after a request for the key has failed",
            format!("a key, although no request with the block's `{name}` succeeded"),
        ));
    }
    Some(Finding::new(
        case,
        format!("an error, or a retry with the block's `{name}`; never fall back to another value"),
        format!("a key from requests without the block's `{name}`"),
    ))
}

/// A value of a `usual` request that is missing from the requests that took its place in the `replay`.
fn dropped_selector<'s>(
    selectors: &'s [Selector<'s>],
    usual: &ReplayedRequest,
    replay: &Observed,
) -> Option<&'s Selector<'s>> {
    let is_in = |requests: &[&ReplayedRequest], selector: &Selector<'_>| {
        requests
            .iter()
            .any(|request| request.has_name(&selector.value))
    };
    let (sent, unsent): (Vec<_>, Vec<_>) = selectors
        .iter()
        .partition(|selector| usual.has_name(&selector.value));

    let successful: Vec<_> = replay
        .replayed
        .iter()
        .filter(|request| !request.has_failed)
        .collect();
    let mut replacements = successful.clone();
    replacements.retain(|request| request.position == usual.position);

    // The provider has gone on without the request, which is right for a logout or an audit record.
    if replacements.is_empty() {
        return sent
            .into_iter()
            .find(|selector| selector.is_declared && !is_in(&successful, selector));
    }

    // The block itself may name the alternative, such as a second server.
    if unsent.iter().any(|selector| is_in(&replacements, selector)) {
        return None;
    }
    sent.into_iter()
        .find(|selector| !is_in(&replacements, selector))
}
