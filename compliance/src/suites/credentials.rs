//! Checks which tokens a credentials helper gives to clients. keyhost stores the tokens, and
//! releases each only for its own host name.

use crate::check::{Check, CheckResult, Finding, completed, completed_cases, is_refusal};
use crate::context::{Context, describe_result};
use crate::subject::Change;

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "credentials/answers",
        "The helper selects the expected token for each host.",
        answers,
    ),
    Check::new(
        "credentials/changes",
        "The helper allows storing and removing tokens. A read-only helper rejects both, and gives a reason.",
        changes,
    ),
];

fn answers(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;
    let wrong = context
        .until_timeout(&case.answers)
        .filter_map(|(host, expected)| {
            let answer = context.subject.answer(&settings, host);
            let actual = answer.unwrap_or_else(|failure| failure.to_string());
            (actual != expected.name()).then(|| Finding::new(host, expected.name(), actual))
        });
    completed_cases(wrong, case.answers.len(), "hosts")
}

fn changes(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;
    let expected = match case.read_only {
        true => "an error with a reason",
        false => "no error",
    };
    let changes = [("store", Change::Store), ("forget", Change::Forget)];
    let wrong = changes.into_iter().filter_map(|(name, change)| {
        let allowed = context.subject.allows(&settings, "example.com", change);
        let is_expected = match &allowed {
            Ok(()) => !case.read_only,
            Err(failure) => {
                case.read_only && is_refusal(&allowed) && !failure.message.trim().is_empty()
            }
        };
        (!is_expected).then(|| Finding::new(name, expected, describe_result(&allowed)))
    });
    completed(wrong, "store and forget")
}
