//! Checks opening, renewing and closing an ephemeral resource.

use keyhost_sandbox::observer::Outage;
use keyhost_sandbox::plugins::ephemeral_resource::own_state;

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
        |context| with_resource(context, |_, ephemeral| revokes(context, ephemeral)),
    ),
    Check::new(
        "ephemeral/service-failure",
        "If open, renew or close sends a request and the service fails, that call returns an error.",
        |context| with_resource(context, |_, ephemeral| reports_failures(ephemeral)),
    ),
];

/// The maximum number of renewals that the lifetime check performs. A lease that never expires is
/// still caught, because the check ends by renewing after the maximum lifetime.
const MAXIMUM_RENEWALS: u32 = 1_000;

const LOCAL: &str = "`open` sends no request";

/// Statuses below 500 are left out, because a service may use them for a lease that has ended.
const OUTAGES: [(Outage, &str); 2] = [
    (Outage::Unreachable, "is unreachable"),
    (Outage::Status(503), "returns status 503"),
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
        if let Some(end) = ephemeral.ends_at().filter(|end| at > *end) {
            let actual = format!("{} seconds after the lease has ended", at - end);
            return completed([Finding::new(call, "a time before the end", actual)], "");
        }
        if !is_remote(ephemeral) {
            ephemeral.set_now(at.saturating_sub(1).max(now));
        }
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

fn maximum_lifetime(case: &EphemeralCase, ephemeral: &dyn Ephemeral) -> CheckResult {
    let Some(maximum) = case.maximum_lifetime else {
        return not_applicable("the case has no maximum lifetime");
    };
    let mut lease = opened(ephemeral)?.lease;
    if is_remote(ephemeral) {
        return not_applicable("the suite cannot set the service's clock");
    }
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

fn revokes(context: &Context<'_>, ephemeral: &dyn Ephemeral) -> CheckResult {
    let lease = opened(ephemeral)?.lease;
    if !is_remote(ephemeral) {
        return not_applicable(LOCAL);
    }
    // `ephemeral/closes` reports a failure.
    let closed = with_request(ephemeral, || ephemeral.close(&lease.private));
    let actual = "`open` sends a request and `close` sends none, so the credential stays valid until it expires";
    let expected = "a request that revokes the lease, or `no_revocation = true` under [declared] if this is intended";
    let finding = match (closed, context.declared()) {
        (None, None) => {
            context.note(actual);
            None
        }
        (None, Some(declared)) if !declared.no_revocation => {
            Some(Finding::new("closing", expected, actual))
        }
        _ => None,
    };
    completed(finding, "1 closing")
}

fn reports_failures(ephemeral: &dyn Ephemeral) -> CheckResult {
    let mut findings = Vec::new();
    for (outage, description) in OUTAGES {
        let lease = opened(ephemeral)?.lease;
        if !is_remote(ephemeral) {
            return not_applicable(LOCAL);
        }
        ephemeral.set_outage(Some(outage));
        let results = [
            ("opening", with_request(ephemeral, || ephemeral.open())),
            (
                "renewing",
                with_request(ephemeral, || ephemeral.renew(&lease.private)),
            ),
            (
                "closing",
                with_request(ephemeral, || ephemeral.close(&lease.private)),
            ),
        ];
        ephemeral.set_outage(None);
        findings.extend(results.iter().filter_map(|(call, result)| {
            let case = format!("{call} while the service {description}");
            not_refused(&case, result.as_ref()?)
        }));
    }
    completed(findings, format!("{} outages", OUTAGES.len()))
}

/// Makes a call, and returns its result only if it sent a request.
fn with_request<T>(
    ephemeral: &dyn Ephemeral,
    call: impl FnOnce() -> Result<T, Failure>,
) -> Option<Result<(), Failure>> {
    let before = ephemeral.requests();
    let result = call().map(drop);
    (ephemeral.requests() > before).then_some(result)
}
