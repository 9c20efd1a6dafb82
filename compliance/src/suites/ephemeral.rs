//! Checks that an ephemeral resource opens, renews and closes its leases correctly.
//!
//! `open` returns outputs and a *lease*: a renewal time, and the *private state* that `renew` and
//! `close` need. A lease is *remote* if `open` sends a request to a service. That service is the
//! user's *mock* server, or else is *simulated* from the case file's examples, without any state.
//!
//! Leases are costly, so most checks here judge the same recordings. [`cycle`] makes them for the
//! *main block* (that of `[ephemeral]`) and for other blocks of the case file. Each [`Cycle`] opens
//! a lease, may renew it, closes it, and then tries to renew and to close it again. A check that
//! needs other calls makes them on a [`main_resource`].
//!
//! A finding fails the component, and a note does not.

mod blame;
mod cycle;
mod outages;
mod separation;
mod times;

use std::collections::BTreeSet;

use keyhost_sandbox::plugins::ephemeral_resource::own_state;

use super::variations;
use crate::check::{Check, CheckResult, Finding, completed, is_refusal, not_applicable};
use crate::context::{Context, describe_result};
use crate::hosted::{HostedEphemeral, Opened};
use crate::skip::Skip;
use crate::subject::{Failure, FailureKind, Settings};
use cycle::{Cycle, Leases, Sequence};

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
        separation::fresh,
    ),
    Check::new(
        "ephemeral/revokes",
        "If opening a lease sends a request to a service, closing it sends one too, with the same attributes before and after a renewal. If open rejects an empty secret or duration, it revokes the lease first.",
        revokes,
    ),
    Check::new(
        "ephemeral/service-failure",
        "If open, renew or close sends a request and the service fails, that call returns an error and can be repeated. Open takes neither a proxy's page nor an empty body for a secret.",
        outages::service_failure,
    ),
];

// The reasons for skipping a check.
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
        let is_first_lease = is_main(block) && block.cycles.is_empty();

        // Only the very first lease must open. The mock need not have the role or path of every
        // valid block.
        if is_first_lease || failure.kind == FailureKind::Trap {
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
    each_cycle(context, Cycles::Renewable, |_, cycle| {
        // A cycle has a term for `open`, and one for each renewal that succeeded.
        match cycle.terms.len() {
            1 => failed("a renewal", &cycle.renewed),
            _ => failed("a second renewal", &cycle.renewed),
        }
    })
}

fn closes(context: &Context<'_>) -> CheckResult {
    each_cycle(context, Cycles::All, |_, cycle| {
        failed(closing(cycle), &cycle.closed)
    })
}

fn closes_again(context: &Context<'_>) -> CheckResult {
    require_closing(context)?;
    each_cycle(context, Cycles::All, |_, cycle| match cycle.closed {
        Ok(()) => failed("closing again", &cycle.closed_again),
        Err(_) => None,
    })
}

fn closed_is_closed(context: &Context<'_>) -> CheckResult {
    require_closing(context)?;

    let can_revoke = !context.declared().no_revocation;
    // A simulated service does not remember a revocation. So if a closed lease can be renewed, only
    // a mock could show whether that is the component's fault.
    let needs_mock = can_revoke
        && is_simulated(context)?
        && leases(context)?
            .iter()
            .flat_map(|block| &block.cycles)
            .any(|cycle| matches!(cycle.revived, Some(Ok(_))));

    let (findings, summary) = each_cycle(context, Cycles::All, |_, cycle| {
        // `ephemeral/closes` reports a failure.
        if cycle.closed.is_err() {
            return None;
        }
        // A service may give a renewed lease a new ID. If that result is lost, `close` cannot know
        // what to end.
        if cycle.sequence == Sequence::LostRenewal {
            return None;
        }

        let left = cycle.records_left;
        if left > 0 {
            let actual = format!("{left} records");
            return Some(Finding::new("the store", "no records of the lease", actual));
        }

        // The service can explain a renewal that succeeds, but not a trap or an exceeded limit.
        let revived = cycle.revived.as_ref()?;
        if revived.is_ok() && (!can_revoke || needs_mock) {
            return None;
        }
        let case = format!("renewing after {}", closing(cycle));
        not_refused(&case, revived)
    })?;

    if needs_mock && findings.is_empty() {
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
    let resource = &main_resource(context)?;
    // The host adds to the private state, so take only the part that the component parses.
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

fn revokes(context: &Context<'_>) -> CheckResult {
    let (mut findings, summary) = each_cycle(context, Cycles::Remote, |block, cycle| {
        // A *revocation* is the text of the requests that `close` sent. A block's first cycle has
        // no renewal, and shows the usual one.
        let usual = &block.cycles[0].revocation;
        match (cycle.sequence, usual) {
            (Sequence::NoRenewal, None) => missing_revocation(context, block),
            (Sequence::TwoRenewals, Some(usual)) => {
                changed_revocation(&block.settings, usual, cycle)
            }
            _ => None,
        }
    })?;

    // The examples also run with empty values in their responses. An `open` that rejects one must
    // revoke the lease itself, because keyhost does not call `close` then.
    findings.extend_from_slice(&variations::results(context).abandoned);
    completed(findings, summary)
}

/// Judges a block whose `open` sends a request, and whose `close` sends none.
fn missing_revocation(context: &Context<'_>, block: &Leases) -> Option<Finding> {
    let actual = "`open` sends a request and `close` sends none, so the credential stays valid until it expires";
    let expected = "a request that revokes the lease, or `no_revocation = true` under [declared] if this is intended";

    if context.declared().no_revocation {
        return None;
    }
    // Another block may read a secret that has no lease.
    if !is_main(block) {
        context.note(&format!("{actual}{}", block.suffix));
        return None;
    }
    Some(Finding::new("closing", expected, actual))
}

/// Detects a `renew` that drops something from the private state, such as a namespace, so that
/// `close` no longer sends its `usual` revocation.
fn changed_revocation(block: &Settings, usual: &str, renewed: &Cycle) -> Option<Finding> {
    let expected = match &renewed.revocation {
        None => "a request".to_owned(),
        Some(sent) => {
            // The IDs of two leases differ anyway, so only the words of an attribute count.
            let lost = &words(usual) - &words(sent);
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

/// Which cycles a check applies to.
#[derive(Clone, Copy)]
enum Cycles {
    All,
    Renewable,
    Remote,
}

/// Reports the first finding among the selected cycles of each block.
fn each_cycle(
    context: &Context<'_>,
    selection: Cycles,
    check: impl Fn(&Leases, &Cycle) -> Option<Finding>,
) -> CheckResult {
    let main = first_cycle(context)?;

    let mut findings = Vec::new();
    let mut count = 0;
    for block in leases(context)? {
        for cycle in &block.cycles {
            let is_selected = match selection {
                Cycles::All => true,
                Cycles::Renewable => is_renewable(cycle),
                Cycles::Remote => cycle.is_remote,
            };
            if !is_selected {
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

    match selection {
        Cycles::Renewable if count == 0 => not_applicable(NEVER_RENEWED),
        Cycles::Remote if count == 0 => not_applicable(LOCAL),
        _ => completed(findings, format!("{count} leases")),
    }
}

/// Whether the main block's leases come from the responses of examples.
fn is_simulated(context: &Context<'_>) -> Result<bool, Skip> {
    Ok(context.service.is_simulated() && first_cycle(context)?.is_remote)
}

/// A block's `suffix` tells it from the main block in messages, so only that one has none.
fn is_main(block: &Leases) -> bool {
    block.suffix.is_empty()
}

fn is_renewable(cycle: &Cycle) -> bool {
    cycle.opened.lease.renew_at.is_some()
}

/// How findings name the cycle's call of `close`.
fn closing(cycle: &Cycle) -> &'static str {
    match cycle.sequence {
        Sequence::NoRenewal => "closing",
        Sequence::TwoRenewals => "closing a renewed lease",
        Sequence::LostRenewal => "closing a renewed lease with the private state from open",
    }
}

/// Whether the main block's leases can normally be renewed and closed. If not, `ephemeral/renews`
/// or `ephemeral/closes` says so, and other checks need not repeat that failure.
fn renews_and_closes(context: &Context<'_>) -> Result<bool, Skip> {
    Ok(leases(context)?[0]
        .cycles
        .iter()
        .all(|cycle| cycle.renewed.is_ok() && cycle.closed.is_ok()))
}

/// The cycles of each block, starting with the main block. The first call records them.
fn leases<'a>(context: &'a Context<'_>) -> Result<&'a [Leases], Skip> {
    let all = context.memo.get_or_init(|| cycle::run_all(context));
    all.as_deref().map_err(Clone::clone)
}

/// The main block's cycle without a renewal.
fn first_cycle<'a>(context: &'a Context<'_>) -> Result<&'a Cycle, Skip> {
    leases(context)?[0]
        .cycles
        .first()
        .ok_or_else(|| Skip::blocked(OPEN_FAILED))
}

/// A new resource for the main block. This records the cycles first, because a service may lend
/// only one lease at a time.
fn main_resource<'a>(context: &Context<'a>) -> Result<HostedEphemeral<'a>, Skip> {
    resource(context, &leases(context)?[0].settings)
}

/// A resource with an empty store. Dropping it closes the leases that are still open on the mock.
fn resource<'a>(context: &Context<'a>, settings: &Settings) -> Result<HostedEphemeral<'a>, Skip> {
    let is_seeded = false;
    context
        .subject
        .ephemeral(settings, is_seeded)
        .map_err(|failure| Skip::Blocked(failure.to_string()))
}

fn opened(resource: &HostedEphemeral<'_>) -> Result<Opened, Skip> {
    resource.open().map_err(|_| Skip::blocked(OPEN_FAILED))
}

/// Makes a call, and also returns whether it sent a request.
fn with_request<T>(resource: &HostedEphemeral<'_>, call: impl FnOnce() -> T) -> (T, bool) {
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
