//! Checks that valid configurations build and invalid ones do not.

use crate::check::{Check, CheckResult, Finding, completed_cases};
use crate::context::{Context, describe_result};
use crate::subject::{FailureKind, Syntax};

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
    let cases = context.cases()?;
    let mut configurations = Vec::new();
    for (syntax, blocks) in [(Syntax::Hcl, &cases.hcl), (Syntax::Json, &cases.json)] {
        for case in context
            .until_timeout(blocks)
            .filter(|case| case.valid && case.valid_build == valid)
        {
            // The `parsing` suite reports blocks that do not decode.
            if let Ok(settings) = context.decode(syntax, &case.text) {
                configurations.push((&case.name, Ok(settings)));
            }
        }
    }
    let attributes = context.until_timeout(&cases.config);
    let attributes = attributes.filter(|case| case.valid_build == valid);
    configurations.extend(attributes.map(|case| (&case.name, context.settings(&case.attributes))));
    let name = "the main block".to_owned();
    let main = context.main_block().ok().filter(|_| valid);
    configurations.extend(main.map(|settings| (&name, Ok(settings))));

    let expected = if valid {
        "a provider"
    } else {
        "invalid-configuration"
    };
    let count = configurations.len();
    let wrong = context
        .until_timeout(configurations)
        .filter_map(|(name, settings)| {
            let actual = match settings.map(|settings| context.subject.build(&settings)) {
                Err(failure) => failure.message,
                Ok(Ok(())) if valid => return None,
                Ok(Err(failure)) if !valid && failure.kind == FailureKind::InvalidConfiguration => {
                    return None;
                }
                Ok(built) => describe_result(&built),
            };
            Some(Finding::new(name, expected, actual))
        });
    completed_cases(wrong, count, "configurations")
}
