//! Checks that `open`, `renew` and `close` report a failing service, and can be repeated later.
//!
//! A `close` that hides an outage leaves a credential valid, and nobody learns of it. So a call
//! that sends a request must return an error during each of the [`OUTAGES`]. A *rejection*, status
//! 401 or 403, may instead mean that the lease has already ended, so hiding one is only a note,
//! which does not fail the component.
//!
//! The calls use the *main block*, that of the case file's `[ephemeral]` section. Leases that stay
//! open on the *mock*, the user's test server, are closed when their resource is dropped.

use keyhost_sandbox::observer::Outage;

use super::{
    LOCAL, failed, first_cycle, main_resource, not_refused, opened, renews_and_closes, with_request,
};
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::Context;
use crate::hosted::HostedEphemeral;
use crate::interruption::{self, Interruption, OUTAGES};
use crate::service::Variation;
use crate::skip::Skip;
use crate::subject::Failure;
use crate::suites::{foreign_responses, variations};

pub(super) fn service_failure(context: &Context<'_>) -> CheckResult {
    if !first_cycle(context)?.is_remote {
        return not_applicable(LOCAL);
    }

    let mut findings = interrupted_openings(context)?;
    let resource = &main_resource(context)?;
    let mut fails =
        |name, call: &dyn Fn() -> _| fails_in_outages(resource, name, call, &mut findings);
    fails("opening", &|| resource.open().map(drop));

    // A call that has failed properly must work once the service is back. That is tested only if
    // the lease can be renewed and closed without any outage.
    let mut lease = opened(resource)?.lease;
    let mut retries = Vec::new();
    if fails("renewing", &|| resource.renew(&lease.private).map(drop))
        && renews_and_closes(context)?
        && lease.renew_at.is_some()
    {
        let renewed = resource.renew(&lease.private);
        retries.extend(failed("renewing once the service is back", &renewed));
        lease = renewed.unwrap_or(lease);
    }

    let close = || resource.close(&lease.private);
    if fails("closing", &close) && renews_and_closes(context)? {
        let case = "closing once the service is back";
        let (closed, has_request) = with_request(resource, close);
        if has_request {
            retries.extend(failed(case, &closed));
        } else {
            // The failed `close` has forgotten the lease, which the service still has.
            retries.push(Finding::new(case, "a request that revokes it", "none"));
        }
    }

    findings.extend(retries);

    // If the main block passes, the block of an example may still fail during an outage.
    if findings.is_empty() {
        findings = variations::outage_traps(context);
        findings.extend(foreign_responses::findings(context));
    }

    variations::note_hidden_rejections(context, |rejection| hides_rejection(context, rejection));
    completed(findings, format!("{} outages", OUTAGES.len()))
}

/// Makes a call during each outage, and adds a finding if it sends a request but returns no error.
/// Returns whether the call failed properly: it sent a request, and caused no finding.
fn fails_in_outages(
    resource: &HostedEphemeral<'_>,
    name: &str,
    call: &dyn Fn() -> Result<(), Failure>,
    findings: &mut Vec<Finding>,
) -> bool {
    let count = findings.len();
    let mut needs_service = false;

    for outage in OUTAGES {
        resource.set_outage(Some(outage));
        let (result, has_request) = with_request(resource, call);
        if has_request {
            needs_service = true;
            let case = format!("{name} while {}", interruption::describe(outage));
            findings.extend(not_refused(&case, &result));
        }
    }
    resource.set_outage(None);

    needs_service && findings.len() == count
}

/// Fails one request of `open` at a time, after earlier ones, such as a login, have succeeded.
/// [`fails_in_outages`] covers the first request.
fn interrupted_openings(context: &Context<'_>) -> Result<Vec<Finding>, Skip> {
    let requests = first_cycle(context)?.opening.requests;

    let mut findings = Vec::new();
    for Interruption { after, outage } in
        Interruption::all(&[Outage::Status(503)], requests).skip(1)
    {
        let resource = main_resource(context)?;
        // The request does not reach the service, which could issue a lease that nobody can close.
        let variation = Variation::FailsOnceAfter(after, outage);
        let (result, traffic) = context.service.watch(variation, || resource.open());

        // Only one request fails, so a component that retries it can succeed.
        if result.is_ok() {
            continue;
        }

        let case = format!("opening, if request {} fails", after + 1);
        findings.extend(not_refused(&case, &result));

        // No request, such as a logout, followed the one that failed. Only some services need one.
        if traffic.requests == after + 1 {
            context.note(&format!(
                "{case}: no request undoes the earlier ones, so a login may stay open"
            ));
            // Each further attempt could leave another login open on the mock. So the later
            // requests are not tried here, and a trap after their failure shows only in an example.
            break;
        }
    }

    Ok(findings)
}

/// Whether `close` succeeds for the main block, although each of its requests gets this response.
fn hides_rejection(context: &Context<'_>, rejection: Outage) -> bool {
    let Ok(resource) = main_resource(context) else {
        return false;
    };
    let Ok(opened) = resource.open() else {
        return false;
    };

    // The requests still reach the mock, because `close` may forget the lease afterwards.
    let variation = Variation::LosesAfter(0, rejection);
    let (closed, traffic) = context
        .service
        .watch(variation, || resource.close(&opened.lease.private));
    closed.is_ok() && traffic.requests > 0
}
