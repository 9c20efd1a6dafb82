//! Requires a second value, with a key in the mock, for each attribute in a network provider's
//! `selects_key`. Without one, a provider would pass that takes the key's name from the metadata, or
//! uses a constant name in one request. For other components, `examples/attributes` requires this.

use keyhost_policy::descriptor::Attribute;

use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed_cases};
use crate::context::Context;
use crate::generator::TrialBlock;
use crate::second_value::{second_blocks, second_keys};
use crate::skip::Skip;
use crate::subject::Failure;
use crate::suites::properties::Generated;

const EXPECTED: &str =
    "a valid [[metadata]] case with another value than in [provide], for which the mock has a key";

pub(super) fn check(context: &Context<'_>) -> CheckResult {
    context.cases()?;
    let descriptor = context.descriptor()?;
    let selecting: Vec<_> = descriptor
        .attributes
        .iter()
        .filter(|attribute| context.declares(Declaration::SelectsKey, &attribute.name))
        .filter(|attribute| !attribute.kind.is_hidden() && !has_one_value(context, attribute))
        .collect();

    let mut missing = Vec::new();
    for attribute in &selecting {
        // If not even the main block gets a key, no case is to blame.
        let (settings, _) = context.request_new_key()?;
        let main = TrialBlock::of(&settings, descriptor);
        if second_keys(context, &main, attribute).next().is_none() {
            missing.push((
                attribute.name.as_str(),
                failure_of_case(context, &main, attribute),
            ));
        }
    }

    if context.allows_gaps && !missing.is_empty() {
        let names = Vec::from_iter(missing.iter().map(|(name, _)| *name)).join("`, `");
        return Err(Skip::Blocked(format!(
            "for `{names}`, the case file lacks {EXPECTED}"
        )));
    }

    let findings = missing.iter().map(|(name, failure)| {
        let case = format!("`{name}`, which is declared in `selects_key`");
        match failure {
            Some(failure) => Finding::new(
                case,
                format!("{EXPECTED}; if the component's request is wrong, correct that instead"),
                format!("such a case, but its new key gives {failure}"),
            ),
            None => Finding::new(case, EXPECTED, "none"),
        }
    });
    completed_cases(findings, selecting.len(), "attributes")
}

/// The failure of the first block with another value, which shows what the mock rejected.
fn failure_of_case(
    context: &Context<'_>,
    main: &TrialBlock,
    attribute: &Attribute,
) -> Option<Failure> {
    let blocks = second_blocks(context, main, attribute);
    let settings = blocks.first()?.settings(context.descriptor().ok()?).ok()?;
    context.subject.provide(&settings, None).err()
}

/// The declaration alone is not enough, because it would then hide what the missing case shows.
fn has_one_value(context: &Context<'_>, attribute: &Attribute) -> bool {
    context.declares(Declaration::SingleValue, &attribute.name)
        && Generated::of(context)
            .is_some_and(|generated| generated.blocks.values(attribute).len() <= 1)
}
