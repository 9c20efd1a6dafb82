//! Checks that valid configurations build and invalid ones do not.

use keyhost_config::syntax::Syntax;

use crate::check::{Check, CheckResult, Finding, completed_cases};
use crate::context::{Context, describe_result};
use crate::skip::Skip;
use crate::subject::{Failure, FailureKind, Settings};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "build/valid",
        "The component accepts each configuration that the case file marks as valid.",
        |context| check(context, true),
    ),
    Check::new(
        "build/invalid",
        "Each invalid configuration fails with invalid-configuration and no other error.",
        |context| check(context, false),
    ),
];

/// Checks the cases whose `valid_build` equals `valid`.
fn check(context: &Context<'_>, valid: bool) -> CheckResult {
    let configurations = configurations(context, valid)?;
    let count = configurations.len();
    let expected = if valid {
        "a provider"
    } else {
        "invalid-configuration"
    };

    let mut findings = Vec::new();
    for (name, settings) in context.until_timeout(configurations) {
        let actual = match settings.map(|settings| context.subject.build(&settings)) {
            Err(failure) => failure.message,
            Ok(Ok(())) if valid => continue,
            Ok(Err(failure)) if !valid && failure.kind == FailureKind::InvalidConfiguration => {
                continue;
            }
            Ok(built) => describe_result(&built),
        };
        findings.push(Finding::new(name, expected, actual));
    }

    completed_cases(findings, count, "configurations")
}

/// The name of a case, and its decoded block.
type Configuration<'a> = (&'a str, Result<Settings, Failure>);

fn configurations<'a>(context: &Context<'a>, valid: bool) -> Result<Vec<Configuration<'a>>, Skip> {
    let cases = context.cases()?;
    let mut configurations = Vec::new();

    for (syntax, blocks) in [(Syntax::Hcl, &cases.hcl), (Syntax::Json, &cases.json)] {
        for case in context.until_timeout(blocks) {
            // The `parsing` suite reports blocks that do not decode.
            if case.valid
                && case.valid_build == valid
                && let Ok(settings) = context.decode(syntax, &case.text)
            {
                configurations.push((case.name.as_str(), Ok(settings)));
            }
        }
    }

    for case in context.until_timeout(&cases.config) {
        if case.valid_build == valid {
            configurations.push((case.name.as_str(), context.settings(&case.attributes)));
        }
    }

    if valid && let Ok(settings) = context.main_block() {
        configurations.push(("the main block", Ok(settings)));
    }

    Ok(configurations)
}
