//! Checks opening, renewing and closing an ephemeral resource.

use crate::case::EphemeralCase;
use crate::check::{Check, CheckResult, Finding, completed, is_refusal, not_applicable};
use crate::context::{Context, describe_result};
use crate::subject::{Ephemeral, Failure, FailureKind, Opened};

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
        "The renewal time is in the future, so that clients do not renew in a loop.",
        |context| with_resource(context, |_, ephemeral| renew_at(ephemeral)),
    ),
    Check::new(
        "ephemeral/renews",
        "A new instance can renew a lease from its private state.",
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
        |context| with_resource(context, |_, ephemeral| closed_is_closed(ephemeral)),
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

fn renew_at(ephemeral: &dyn Ephemeral) -> CheckResult {
    let mut lease = opened(ephemeral)?.lease;
    if lease.renew_at.is_none() {
        return not_applicable("the lease is never renewed");
    }
    for call in ["open", "renew", "the second renewal"] {
        let Some(at) = lease.renew_at else { break };
        let now = ephemeral.now();
        if at <= now {
            let actual = format!("{} seconds ago", now - at);
            return completed([Finding::new(call, "a time in the future", actual)], "");
        }
        ephemeral.set_now(at.saturating_sub(1).max(now));
        match ephemeral.renew(&lease.private) {
            Ok(renewed) => lease = renewed,
            // `ephemeral/renews` reports failed renewals.
            Err(_) => break,
        }
    }
    completed([], "3 leases")
}

fn renews(ephemeral: &dyn Ephemeral) -> CheckResult {
    let lease = opened(ephemeral)?.lease;
    if lease.renew_at.is_none() {
        return not_applicable("the lease is never renewed");
    }
    let first = ephemeral.renew(&lease.private);
    let finding = match &first {
        Ok(lease) => failed("a second renewal", &ephemeral.renew(&lease.private)),
        Err(_) => failed("a renewal", &first),
    };
    completed(finding, "2 renewals")
}

/// The maximum number of renewals that the lifetime check performs. A lease that never expires is
/// still caught, because the check ends by renewing after the maximum lifetime.
const MAXIMUM_RENEWALS: u32 = 1_000;

fn maximum_lifetime(case: &EphemeralCase, ephemeral: &dyn Ephemeral) -> CheckResult {
    let Some(maximum) = case.maximum_lifetime else {
        return not_applicable("the case has no maximum lifetime");
    };
    let mut lease = opened(ephemeral)?.lease;
    let end = ephemeral.now().saturating_add(maximum);
    let mut renewals = 0;
    let mut findings = Vec::new();
    while let Some(at) = lease.renew_at {
        renewals += 1;
        if renewals > MAXIMUM_RENEWALS {
            break;
        }
        if at > end {
            let actual = format!("a renewal {} seconds later", at - end);
            findings.push(Finding::new(
                "the maximum lifetime",
                "no later renewal",
                actual,
            ));
            break;
        }
        ephemeral.set_now(at);
        match ephemeral.renew(&lease.private) {
            Ok(renewed) => lease = renewed,
            Err(_) => break,
        }
    }
    ephemeral.set_now(end.saturating_add(1));
    let renewed = ephemeral.renew(&lease.private);
    findings.extend(not_refused("renewing an expired lease", &renewed));
    completed(findings, format!("{renewals} renewals"))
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

fn closed_is_closed(ephemeral: &dyn Ephemeral) -> CheckResult {
    let before = ephemeral.records().len();
    let lease = closed(ephemeral)?.lease;
    let mut findings = Vec::new();
    let left = ephemeral.records().len().saturating_sub(before);
    if left > 0 {
        let actual = format!("{left} records");
        findings.push(Finding::new("the store", "no records of the lease", actual));
    }
    if lease.renew_at.is_some() {
        let renewed = ephemeral.renew(&lease.private);
        findings.extend(not_refused("renewing a closed lease", &renewed));
    }
    completed(findings, "1 lease")
}

fn foreign_private(ephemeral: &dyn Ephemeral) -> CheckResult {
    let own = opened(ephemeral)?.lease.private;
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
    let secrets = first.secrets.iter();
    let same = secrets.filter(|secret| second.secrets.contains(secret));
    let findings = same.map(|(name, _)| {
        Finding::new(name, "a different secret", "the same secret in both leases")
    });
    completed(findings, "2 openings")
}
