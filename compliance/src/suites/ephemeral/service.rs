//! Checks a lease that a service issues.

use keyhost_sandbox::observer::Outage;

use super::{is_remote, not_refused, opened};
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::Context;
use crate::subject::{Ephemeral, Failure};

const LOCAL: &str = "`open` sends no request";

/// Statuses below 500 are left out, because a service may use them for a lease that has ended.
const OUTAGES: [(Outage, &str); 2] = [
    (Outage::Unreachable, "is unreachable"),
    (Outage::Status(503), "returns status 503"),
];

pub(super) fn revokes(context: &Context<'_>, ephemeral: &dyn Ephemeral) -> CheckResult {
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

pub(super) fn reports_failures(ephemeral: &dyn Ephemeral) -> CheckResult {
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
