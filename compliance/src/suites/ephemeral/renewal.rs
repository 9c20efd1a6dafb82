//! Checks when and for how long a lease is renewed.

use super::{failed, is_remote, not_refused, opened};
use crate::case::EphemeralCase;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::subject::Ephemeral;

pub(super) fn renew_at(ephemeral: &dyn Ephemeral) -> CheckResult {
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

pub(super) fn renews(ephemeral: &dyn Ephemeral) -> CheckResult {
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

pub(super) fn maximum_lifetime(case: &EphemeralCase, ephemeral: &dyn Ephemeral) -> CheckResult {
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
