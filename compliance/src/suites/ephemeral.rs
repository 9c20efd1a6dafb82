//! Checks opening, renewing and closing an ephemeral resource.

mod renewal;
mod service;

use keyhost_sandbox::plugins::ephemeral_resource::own_state;

use crate::case::EphemeralCase;
use crate::check::{Check, CheckResult, Finding, completed, is_refusal, not_applicable};
use crate::context::{Context, describe_result};
use crate::subject::{Ephemeral, Failure, FailureKind, Opened};
use renewal::{maximum_lifetime, renew_at, renews};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "ephemeral/opens",
        "Opening the resource returns exactly the declared outputs.",
        |context| with_resource(context, |_, ephemeral| opens(ephemeral)),
    ),
    Check::new(
        "ephemeral/expected-values",
        "Deterministic outputs have the expected values.",
        |context| with_resource(context, expected_values),
    ),
    Check::new(
        "ephemeral/renew-at",
        "The renewal time is in the future, and not after the lease has ended.",
        |context| with_resource(context, |_, ephemeral| renew_at(ephemeral)),
    ),
    Check::new(
        "ephemeral/renews",
        "A new instance of the component can renew a lease, given the private state that open returned.",
        |context| with_resource(context, |_, ephemeral| renews(ephemeral)),
    ),
    Check::new(
        "ephemeral/maximum-lifetime",
        "Renewals do not extend a lease beyond its maximum lifetime.",
        |context| with_resource(context, maximum_lifetime),
    ),
    Check::new(
        "ephemeral/closes",
        "A lease can be closed with the private state from open, even after renewals.",
        |context| with_resource(context, |_, ephemeral| closes(ephemeral)),
    ),
    Check::new(
        "ephemeral/closes-again",
        "Closing is idempotent, so that a client can retry it.",
        |context| with_resource(context, |_, ephemeral| closes_again(ephemeral)),
    ),
    Check::new(
        "ephemeral/closed-is-closed",
        "A closed lease cannot be renewed, and leaves nothing in the store.",
        |context| with_resource(context, |_, ephemeral| closed_is_closed(context, ephemeral)),
    ),
    Check::new(
        "ephemeral/foreign-private",
        "Invalid private state causes an error, never a trap.",
        |context| with_resource(context, |_, ephemeral| foreign_private(ephemeral)),
    ),
    Check::new(
        "ephemeral/fresh",
        "Revocable leases have distinct secrets, so that each can be revoked separately.",
        |context| with_resource(context, |_, ephemeral| fresh(ephemeral)),
    ),
    Check::new(
        "ephemeral/revokes",
        "If opening a lease sends a request to a service, closing the lease also sends one, to revoke it.",
        |context| with_resource(context, |_, ephemeral| service::revokes(context, ephemeral)),
    ),
    Check::new(
        "ephemeral/service-failure",
        "If open, renew or close sends a request and the service fails, that call returns an error.",
        |context| with_resource(context, |_, ephemeral| service::reports_failures(ephemeral)),
    ),
];

fn with_resource(
    context: &Context<'_>,
    check: impl FnOnce(&EphemeralCase, &dyn Ephemeral) -> CheckResult,
) -> CheckResult {
    let (case, settings) = context.ephemeral_case()?;
    let ephemeral = context.subject.ephemeral(&settings, false);
    let ephemeral = ephemeral.map_err(|failure| failure.to_string())?;
    check(case, &*ephemeral)
}

/// Opens the resource. A failure skips the check, because `ephemeral/opens` reports it.
fn opened(ephemeral: &dyn Ephemeral) -> Result<Opened, String> {
    ephemeral.open().map_err(|_| "open failed".to_owned())
}

/// Whether an opened resource got its lease from a service.
fn is_remote(ephemeral: &dyn Ephemeral) -> bool {
    ephemeral.requests() > 0
}

/// Opens and closes the resource, and returns the result of opening it.
fn closed(ephemeral: &dyn Ephemeral) -> Result<Opened, String> {
    let opened = opened(ephemeral)?;
    let closed = ephemeral.close(&opened.lease.private);
    closed.map_err(|_| "close failed".to_owned())?;
    Ok(opened)
}

/// A finding if the call failed.
fn failed<T>(case: &str, result: &Result<T, Failure>) -> Option<Finding> {
    let failure = result.as_ref().err()?;
    Some(Finding::new(case, "no error", failure.to_string()))
}

/// A finding unless the component returned an error.
fn not_refused<T>(case: &str, result: &Result<T, Failure>) -> Option<Finding> {
    (!is_refusal(result)).then(|| Finding::new(case, "a failure", describe_result(result)))
}

fn opens(ephemeral: &dyn Ephemeral) -> CheckResult {
    completed(failed("opening", &ephemeral.open()), "1 opening")
}

fn expected_values(case: &EphemeralCase, ephemeral: &dyn Ephemeral) -> CheckResult {
    if case.values.is_empty() {
        return not_applicable("the case has no expected values");
    }
    let opened = opened(ephemeral)?;
    let wrong = case.values.iter().filter(|(name, expected)| {
        let secret = opened.secrets.iter().find(|(other, _)| other == *name);
        match secret {
            Some((_, bytes)) => expected.as_str().map(str::as_bytes) != Some(bytes.as_slice()),
            None => opened.values.get(*name) != Some(*expected),
        }
    });
    let wrong = wrong.map(|(name, _)| Finding::new(name, "the expected value", "another"));
    completed(wrong, format!("{} values", case.values.len()))
}

fn closes(ephemeral: &dyn Ephemeral) -> CheckResult {
    let lease = opened(ephemeral)?.lease;
    if lease.renew_at.is_some() {
        let _ = ephemeral.renew(&lease.private);
    }
    completed(
        failed("closing", &ephemeral.close(&lease.private)),
        "1 closing",
    )
}

fn closes_again(ephemeral: &dyn Ephemeral) -> CheckResult {
    let again = ephemeral.close(&closed(ephemeral)?.lease.private);
    completed(failed("closing again", &again), "2 closings")
}

fn closed_is_closed(context: &Context<'_>, ephemeral: &dyn Ephemeral) -> CheckResult {
    let before = ephemeral.records().len();
    let lease = closed(ephemeral)?.lease;
    let mut findings = Vec::new();
    let left = ephemeral.records().len().saturating_sub(before);
    if left > 0 {
        let actual = format!("{left} records");
        findings.push(Finding::new("the store", "no records of the lease", actual));
    }
    let is_revoked = !context.declared().is_some_and(|it| it.no_revocation);
    if lease.renew_at.is_some() && is_revoked {
        let renewed = ephemeral.renew(&lease.private);
        findings.extend(not_refused("renewing a closed lease", &renewed));
    }
    completed(findings, "1 lease")
}

fn foreign_private(ephemeral: &dyn Ephemeral) -> CheckResult {
    let own = own_state(&opened(ephemeral)?.lease.private).to_owned();
    let mut inputs = vec![
        String::new(),
        "{}".to_owned(),
        "\0\u{fffd}".to_owned(),
        "x".repeat(10_000),
        own.clone() + "x",
        own.chars().take(own.chars().count() / 2).collect(),
    ];
    inputs.retain(|input| *input != own);
    let mut findings = Vec::new();
    for input in &inputs {
        let case = format!("{} bytes of invalid private state", input.len());
        for result in [ephemeral.renew(input).map(drop), ephemeral.close(input)] {
            if let Err(failure) = result
                && failure.kind == FailureKind::Trap
            {
                findings.push(Finding::new(&case, "a failure", failure.message));
            }
        }
    }
    completed(findings, format!("{} inputs", inputs.len()))
}

fn fresh(ephemeral: &dyn Ephemeral) -> CheckResult {
    let (first, second) = (opened(ephemeral)?, opened(ephemeral)?);
    if first.lease.renew_at.is_none() {
        return not_applicable("the lease is never renewed");
    }
    // A service may issue a new password for the same user, and leave some outputs empty.
    let is_same = |secret: &&(String, Vec<u8>)| second.secrets.contains(secret);
    let is_distinct = is_remote(ephemeral) && !first.secrets.iter().all(|it| is_same(&it));
    let same = first
        .secrets
        .iter()
        .filter(|it| is_same(it) && !is_distinct);
    let findings = same.map(|(name, _)| {
        Finding::new(name, "a different secret", "the same secret in both leases")
    });
    completed(findings, "2 openings")
}
