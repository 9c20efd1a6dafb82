//! Requires a second value, with a key in the mock, for each attribute in a network provider's
//! `selects_key`. Without one, a provider would pass that takes the key's name from the metadata, or
//! uses a constant name in one request. For other components, `examples/attributes` requires this.

use keyhost_policy::descriptor::Attribute;

use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed_cases};
use crate::context::Context;
use crate::generator::TrialBlock;
use crate::second_value::second_keys;
use crate::skip::Skip;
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
            missing.push(attribute.name.as_str());
        }
    }

    if context.allows_gaps && !missing.is_empty() {
        let names = missing.join("`, `");
        return Err(Skip::Blocked(format!(
            "for `{names}`, the case file lacks {EXPECTED}"
        )));
    }

    let findings = missing.iter().map(|name| {
        Finding::new(
            format!("`{name}`, which is declared in `selects_key`"),
            EXPECTED,
            "none",
        )
    });
    completed_cases(findings, selecting.len(), "attributes")
}

/// The declaration alone is not enough, because it would then hide what the missing case shows.
fn has_one_value(context: &Context<'_>, attribute: &Attribute) -> bool {
    context.declares(Declaration::SingleValue, &attribute.name)
        && Generated::of(context)
            .is_some_and(|generated| generated.blocks.values(attribute).len() <= 1)
}
