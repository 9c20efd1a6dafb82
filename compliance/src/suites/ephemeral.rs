//! Checks opening, renewing and closing an ephemeral resource.

mod blame;
mod cycle;
mod times;

use std::collections::BTreeSet;

use keyhost::key_provider::kms::unquoted;
use keyhost_sandbox::observer::Outage;
use keyhost_sandbox::plugins::ephemeral_resource::own_state;

use super::variations;
use crate::check::{Check, CheckResult, Finding, completed, is_refusal, not_applicable};
use crate::context::{Context, describe_result};
use crate::interruption::{self, Interruption, OUTAGES};
use crate::recorded::{Cycle, Leases, Sequence};
use crate::service::Variation;
use crate::skip::Skip;
use crate::subject::{Ephemeral, Failure, FailureKind, Opened, Settings};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "ephemeral/opens",
        "Opening the resource returns exactly the declared outputs.",
        opens,
    ),
    Check::new(
        "ephemeral/expected-values",
        "Deterministic outputs have the expected values.",
        expected_values,
    ),
    Check::new(
        "ephemeral/renew-at",
        "The renewal time is in the future, and not after the lease has ended.",
        times::renew_at,
    ),
    Check::new(
        "ephemeral/renews",
        "A new instance of the component can renew a lease, given the private state that open returned.",
        renews,
    ),
    Check::new(
        "ephemeral/maximum-lifetime",
        "A lease ends within its maximum lifetime, including renewals.",
        times::maximum_lifetime,
    ),
    Check::new(
        "ephemeral/granted-duration",
        "If the service grants a shorter lease, the lease ends and is renewed no later than that.",
        times::granted_duration,
    ),
    Check::new(
        "ephemeral/closes",
        "A lease can be closed with the private state from open or from its last renewal.",
        closes,
    ),
    Check::new(
        "ephemeral/closes-again",
        "Closing is idempotent, so that a client can retry it.",
        closes_again,
    ),
    Check::new(
        "ephemeral/closed-is-closed",
        "A closed lease cannot be renewed, and leaves nothing in the store.",
        closed_is_closed,
    ),
    Check::new(
        "ephemeral/foreign-private",
        "Invalid private state causes an error, never a trap.",
        foreign_private,
    ),
    Check::new(
        "ephemeral/fresh",
        "Revocable leases have distinct secrets, so that each can be revoked separately.",
        fresh,
    ),
    Check::new(
        "ephemeral/revokes",
        "If opening a lease sends a request to a service, closing it sends one too, with the same attributes before and after a renewal. If open rejects an empty secret or duration, it revokes the lease first.",
        revokes,
    ),
    Check::new(
        "ephemeral/service-failure",
        "If open, renew or close sends a request and the service fails, that call returns an error and can be repeated.",
        service_failure,
    ),
];

const LOCAL: &str = "`open` sends no request";
const NEEDS_STATE: &str = "which needs a stateful service; pass --mock";
const NEVER_RENEWED: &str = "the lease is never renewed";

/// `ephemeral/opens` and `ephemeral/closes` report these, and the other checks are skipped.
const OPEN_FAILED: &str = "open failed";
const CLOSE_FAILED: &str = "close failed";

fn opens(context: &Context<'_>) -> CheckResult {
    let all = leases(context)?;

    let mut findings = Vec::new();
    for block in all {
        let Some(failure) = &block.failure else {
            continue;
        };
        let suffix = &block.suffix;
        let is_first = suffix.is_empty() && block.cycles.is_empty();

        // The mock need not have the role or path of every valid block.
        if is_first || failure.kind == FailureKind::Trap {
            findings.push(Finding::new(
                format!("opening{suffix}"),
                "no error",
                failure.to_string(),
            ));
        } else {
            context.note(&format!(
                "not covered: another lease{suffix}: {}",
                failure.message
            ));
        }
    }

    completed(findings, format!("{} blocks", all.len()))
}

fn expected_values(context: &Context<'_>) -> CheckResult {
    let (case, _) = context.ephemeral_case()?;
    if case.values.is_empty() {
        return not_applicable("the case has no expected values");
    }

    let opened = &first_cycle(context)?.opened;
    let wrong = case
        .values
        .iter()
        .filter(|(name, expected)| {
            let secret = opened.secrets.iter().find(|(other, _)| other == *name);
            match secret {
                Some((_, bytes)) => expected.as_str().map(str::as_bytes) != Some(bytes.as_slice()),
                None => opened.values.get(*name) != Some(*expected),
            }
        })
        .map(|(name, _)| Finding::new(name, "the expected value", "another"));

    completed(wrong, format!("{} values", case.values.len()))
}

fn renews(context: &Context<'_>) -> CheckResult {
    each_cycle(
        context,
        Some((is_renewed, NEVER_RENEWED)),
        |_, cycle| match cycle.terms.len() {
            1 => failed("a renewal", &cycle.renewed),
            _ => failed("a second renewal", &cycle.renewed),
        },
    )
}

fn closes(context: &Context<'_>) -> CheckResult {
    each_cycle(context, None, |_, cycle| {
        failed(closing(cycle), &cycle.closed)
    })
}

fn closes_again(context: &Context<'_>) -> CheckResult {
    require_closing(context)?;
    each_cycle(context, None, |_, cycle| match cycle.closed {
        Ok(()) => failed("closing again", &cycle.closed_again),
        Err(_) => None,
    })
}

fn closed_is_closed(context: &Context<'_>) -> CheckResult {
    require_closing(context)?;

    let is_revoked = !context
        .declared()
        .is_some_and(|declared| declared.no_revocation);
    let is_unknown = is_revoked
        && is_simulated(context)?
        && leases(context)?
            .iter()
            .flat_map(|block| &block.cycles)
            .any(|cycle| cycle.revived.is_some());

    let (findings, summary) = each_cycle(context, None, |_, cycle| match cycle.records_left {
        // A service may give a renewed lease a new ID, which was lost too.
        _ if cycle.closed.is_err() || cycle.sequence == Sequence::LostRenewal => None,
        0 if !is_revoked || is_unknown => None,
        0 => {
            let case = format!("renewing after {}", closing(cycle));
            not_refused(&case, cycle.revived.as_ref()?)
        }
        left => Some(Finding::new(
            "the store",
            "no records of the lease",
            format!("{left} records"),
        )),
    })?;

    if is_unknown && findings.is_empty() {
        return Err(Skip::Blocked(format!(
            "renewing a closed lease, {NEEDS_STATE}"
        )));
    }
    Ok((findings, summary))
}

/// Skips a check if the main block's lease cannot be closed at all.
fn require_closing(context: &Context<'_>) -> Result<(), Skip> {
    if first_cycle(context)?.closed.is_err() {
        return Err(Skip::blocked(CLOSE_FAILED));
    }
    Ok(())
}

fn foreign_private(context: &Context<'_>) -> CheckResult {
    let resource = &*main_resource(context)?;
    let own = own_state(&opened(resource)?.lease.private).to_owned();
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
        for result in [resource.renew(input).map(drop), resource.close(input)] {
            if let Err(failure) = result
                && failure.kind == FailureKind::Trap
            {
                findings.push(Finding::new(&case, "a failure", failure.message));
            }
        }
    }

    completed(findings, format!("{} inputs", inputs.len()))
}

fn fresh(context: &Context<'_>) -> CheckResult {
    if is_simulated(context)? {
        return Err(Skip::Blocked(format!("two leases at once, {NEEDS_STATE}")));
    }

    let resource = &*main_resource(context)?;
    let first = opened(resource)?;
    if first.lease.renew_at.is_none() {
        return separate_revocations(context, resource, &first);
    }

    let second = second_lease(resource)?;
    // A service may issue a new password for the same user, and leave some outputs empty.
    let same: Vec<_> = first
        .secrets
        .iter()
        .filter(|secret| second.secrets.contains(secret))
        .collect();
    let is_distinct = resource.requests() > 0 && same.len() < first.secrets.len();

    let mut findings = Vec::new();
    if !is_distinct {
        for (name, _) in same {
            findings.push(Finding::new(
                name,
                "a different secret",
                "the same secret in both leases",
            ));
        }
    }

    if works(context)?
        && second.lease.renew_at.is_some()
        && resource.close(&first.lease.private).is_ok()
    {
        let renewed = resource.renew(&second.lease.private);
        findings.extend(failed("renewing a lease after closing another", &renewed));
    }

    completed(findings, "2 openings")
}

/// Without renewals, only the requests of `close` show whether two leases are really one.
fn separate_revocations(
    context: &Context<'_>,
    resource: &dyn Ephemeral,
    first: &Opened,
) -> CheckResult {
    let usual = first_cycle(context)?;
    let Some(revocation) = &usual.revocation else {
        return not_applicable(NEVER_RENEWED);
    };

    // If the service names the lease, equal requests only show that the mock repeats a name.
    let sent = usual.opening.sent.concat();
    let is_named_by_service = usual.opening.fields.iter().any(|field| {
        let value = unquoted(&field.value);
        !value.is_empty() && revocation.matches(&value).count() > sent.matches(&value).count()
    });
    if is_named_by_service {
        return not_applicable("the service names each lease");
    }

    let second = second_lease(resource)?;
    let [one, two] = [first, &second].map(|opened| {
        let (_, traffic) = context
            .service
            .watch(Variation::None, || resource.close(&opened.lease.private));
        traffic.sent
    });

    let finding = (one == two && first.secrets != second.secrets).then(|| {
        Finding::new(
            "closing two leases",
            "a request that names its own lease",
            "the same request for both",
        )
    });
    completed(finding, "2 openings")
}

fn second_lease(resource: &dyn Ephemeral) -> Result<Opened, Skip> {
    resource.open().map_err(|failure| {
        Skip::Blocked(format!(
            "two leases cannot be open at once: {}",
            failure.message
        ))
    })
}

fn revokes(context: &Context<'_>) -> CheckResult {
    let actual = "`open` sends a request and `close` sends none, so the credential stays valid until it expires";
    let expected = "a request that revokes the lease, or `no_revocation = true` under [declared] if this is intended";

    let (mut findings, summary) = each_cycle(context, Some((is_remote, LOCAL)), |block, cycle| {
        match (cycle.sequence, &block.cycles[0].revocation) {
            (Sequence::TwoRenewals, Some(first)) => other_revocation(&block.settings, first, cycle),
            (Sequence::NoRenewal, None) => match context.declared() {
                Some(declared) if declared.no_revocation => None,
                // Another block may read a secret that has no lease.
                Some(_) if block.suffix.is_empty() => {
                    Some(Finding::new("closing", expected, actual))
                }
                _ => {
                    context.note(&format!("{actual}{}", block.suffix));
                    None
                }
            },
            _ => None,
        }
    })?;

    findings.extend_from_slice(&variations::results(context).abandoned);
    completed(findings, summary)
}

/// Compares the requests that closed a renewed lease with the `first` ones, which had no renewal.
fn other_revocation(block: &Settings, first: &str, renewed: &Cycle) -> Option<Finding> {
    let expected = match &renewed.revocation {
        None => "a request".to_owned(),
        Some(sent) => {
            let lost = &words(first) - &words(sent);
            let is_lost = |text| !words(text).is_disjoint(&lost);
            let (name, _) = block
                .attributes
                .iter()
                .find(|(_, value)| value.as_str().is_some_and(is_lost))?;
            format!("a request with the value of `{name}`")
        }
    };

    let expected = format!("{expected}, as without a renewal");
    Some(Finding::new(closing(renewed), expected, "none"))
}

/// The words of a text, except those that a random ID could contain by chance.
fn words(text: &str) -> BTreeSet<&str> {
    text.split(|character: char| !character.is_alphanumeric())
        .filter(|word| word.len() > 2)
        .collect()
}

fn service_failure(context: &Context<'_>) -> CheckResult {
    if !first_cycle(context)?.is_remote {
        return not_applicable(LOCAL);
    }

    let mut findings = interrupted_openings(context)?;
    let resource = &*main_resource(context)?;
    let mut fails =
        |name, call: &dyn Fn() -> _| fails_in_outages(resource, name, call, &mut findings);
    fails("opening", &|| resource.open().map(drop));

    let mut lease = opened(resource)?.lease;
    let mut retries = Vec::new();
    if fails("renewing", &|| resource.renew(&lease.private).map(drop))
        && works(context)?
        && lease.renew_at.is_some()
    {
        let renewed = resource.renew(&lease.private);
        retries.extend(failed("renewing once the service is back", &renewed));
        lease = renewed.unwrap_or(lease);
    }

    let close = || resource.close(&lease.private);
    if fails("closing", &close) && works(context)? {
        let case = "closing once the service is back";
        let (closed, has_request) = with_request(resource, close);
        if has_request {
            retries.extend(failed(case, &closed));
        } else {
            retries.push(Finding::new(case, "a request that revokes it", "none"));
        }
    }

    findings.extend(retries);
    if findings.is_empty() {
        findings = variations::report_outages(context);
    }

    variations::note_hidden_rejections(context, |rejection| hides_rejection(context, rejection));
    completed(findings, format!("{} outages", OUTAGES.len()))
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

/// Makes a call during each outage. Returns whether it needs the service, and has reported each
/// failure.
fn fails_in_outages(
    resource: &dyn Ephemeral,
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

/// Fails each later request of `open`. It is not sent, because nobody could close its lease.
fn interrupted_openings(context: &Context<'_>) -> Result<Vec<Finding>, Skip> {
    let requests = first_cycle(context)?.opening.requests;

    let mut findings = Vec::new();
    for Interruption { after, outage } in
        Interruption::all(&[Outage::Status(503)], requests).skip(1)
    {
        let resource = main_resource(context)?;
        let variation = Variation::FailsOnceAfter(after, outage);
        let (result, traffic) = context.service.watch(variation, || resource.open());

        let case = format!("opening, if request {} fails", after + 1);
        if result.is_err() {
            findings.extend(not_refused(&case, &result));
            if traffic.requests == after + 1 {
                context.note(&format!(
                    "{case}: no request undoes the earlier ones, so a login may stay open"
                ));
                break;
            }
        }
    }

    Ok(findings)
}

/// Which cycles a check applies to, and why there may be none.
type Selection = (fn(&Cycle) -> bool, &'static str);

/// Reports the first finding among the cycles of each block.
fn each_cycle(
    context: &Context<'_>,
    only: Option<Selection>,
    check: impl Fn(&Leases, &Cycle) -> Option<Finding>,
) -> CheckResult {
    let main = first_cycle(context)?;

    let mut findings = Vec::new();
    let mut count = 0;
    for block in leases(context)? {
        for cycle in &block.cycles {
            if only.is_some_and(|(applies, _)| !applies(cycle)) {
                continue;
            }

            count += 1;
            let Some(Finding {
                case,
                expected,
                actual,
            }) = check(block, cycle)
            else {
                continue;
            };

            let case = case + &block.suffix;
            if blame::may_be_fault_of_mock(block, cycle, main) {
                context.note(&format!(
                    "{case}: expected {expected}, but got {actual}; if the mock supports this example's block, make it a valid case too"
                ));
            } else {
                findings.push(Finding::new(case, expected, actual));
            }
            break;
        }
    }

    match only {
        Some((_, reason)) if count == 0 => not_applicable(reason),
        _ => completed(findings, format!("{count} leases")),
    }
}

/// Whether the main block's leases come from the responses of examples.
fn is_simulated(context: &Context<'_>) -> Result<bool, Skip> {
    Ok(context.service.is_simulated() && first_cycle(context)?.is_remote)
}

fn is_remote(cycle: &Cycle) -> bool {
    cycle.is_remote
}

fn is_renewed(cycle: &Cycle) -> bool {
    cycle.opened.lease.renew_at.is_some()
}

fn closing(cycle: &Cycle) -> &'static str {
    match cycle.sequence {
        Sequence::NoRenewal => "closing",
        Sequence::TwoRenewals => "closing a renewed lease",
        Sequence::LostRenewal => "closing a renewed lease with the private state from open",
    }
}

/// Whether the main block's leases can normally be renewed and closed. If not, other checks say so.
fn works(context: &Context<'_>) -> Result<bool, Skip> {
    Ok(leases(context)?[0]
        .cycles
        .iter()
        .all(|cycle| cycle.renewed.is_ok() && cycle.closed.is_ok()))
}

/// The first block is the main one.
fn leases<'a>(context: &'a Context<'_>) -> Result<&'a [Leases], Skip> {
    let all = context
        .recorded
        .leases
        .get_or_init(|| cycle::run_all(context));
    all.as_deref().map_err(Clone::clone)
}

fn first_cycle<'a>(context: &'a Context<'_>) -> Result<&'a Cycle, Skip> {
    leases(context)?[0]
        .cycles
        .first()
        .ok_or_else(|| Skip::blocked(OPEN_FAILED))
}

/// The recorded cycles run first, because a service may lend only one lease at a time.
fn main_resource<'a>(context: &Context<'a>) -> Result<Box<dyn Ephemeral + 'a>, Skip> {
    resource(context, &leases(context)?[0].settings)
}

fn resource<'a>(
    context: &Context<'a>,
    settings: &Settings,
) -> Result<Box<dyn Ephemeral + 'a>, Skip> {
    context
        .subject
        .ephemeral(settings, false)
        .map_err(|failure| Skip::Blocked(failure.to_string()))
}

fn opened(resource: &dyn Ephemeral) -> Result<Opened, Skip> {
    resource.open().map_err(|_| Skip::blocked(OPEN_FAILED))
}

/// Makes a call, and also returns whether it sent a request.
fn with_request<T>(resource: &dyn Ephemeral, call: impl FnOnce() -> T) -> (T, bool) {
    let before = resource.requests();
    let result = call();
    (result, resource.requests() > before)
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
