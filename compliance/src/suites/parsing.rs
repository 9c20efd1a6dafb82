//! Checks that valid blocks decode and invalid ones do not.

use keyhost_config::syntax::Syntax;

use crate::case::ParseCase;
use crate::check::{Check, CheckResult, Finding, completed_cases};
use crate::context::Context;

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "parsing/hcl",
        "The host decodes the HCL blocks that the case file marks as valid, and rejects those that the file marks as invalid.",
        |context| check(context, Syntax::Hcl, &context.cases()?.hcl),
    ),
    Check::new(
        "parsing/json",
        "The host decodes the JSON blocks that the case file marks as valid, and rejects those that the file marks as invalid.",
        |context| check(context, Syntax::Json, &context.cases()?.json),
    ),
    Check::new(
        "parsing/references",
        "In a JSON block, a reference to another key provider can be written either as key_provider.a.b or as ${key_provider.a.b}.",
        references,
    ),
];

fn check(context: &Context<'_>, syntax: Syntax, cases: &[ParseCase]) -> CheckResult {
    let wrong = context.until_timeout(cases).filter_map(|case| {
        let (expected, actual) = match (case.valid, context.decode(syntax, &case.text)) {
            (true, Err(failure)) => ("a valid block", failure.message),
            (false, Ok(_)) => ("an error", "a valid block".to_owned()),
            _ => return None,
        };
        Some(Finding::new(&case.name, expected, actual))
    });

    completed_cases(wrong, cases.len(), "cases")
}

fn references(context: &Context<'_>) -> CheckResult {
    let cases = context.cases()?;

    let mut findings = Vec::new();
    let mut count = 0;
    for case in cases.json.iter().filter(|case| case.valid) {
        for address in context.until_timeout(cases.keys.keys()) {
            let plain = format!("\"{address}\"");
            let template = format!("\"${{{address}}}\"");
            let other = if case.text.contains(&template) {
                case.text.replace(&template, &plain)
            } else if case.text.contains(&plain) {
                case.text.replace(&plain, &template)
            } else {
                continue;
            };

            count += 1;
            if let Err(failure) = context.decode(Syntax::Json, &other) {
                let expected = format!("{address} to decode in both forms");
                findings.push(Finding::new(&case.name, expected, failure.message));
            }
        }
    }

    completed_cases(findings, count, "references")
}
