//! Checks the component's descriptor.

use crate::check::{Check, CheckResult, Finding, completed};
use crate::context::Context;

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "descriptor/answers",
        "The component returns a descriptor.",
        answers,
    )
    .tests_descriptor(),
    Check::new(
        "descriptor/contract",
        "The component's type name, and the names, types and defaults of its attributes, follow the rules in configuration.wit.",
        contract,
    )
    .tests_descriptor(),
    Check::new(
        "descriptor/version",
        "The descriptor has a version, so that users can distinguish builds.",
        version,
    )
    .tests_descriptor(),
];

fn answers(context: &Context<'_>) -> CheckResult {
    match context.subject.descriptor() {
        Ok(descriptor) => completed([], format!("{} {}", descriptor.id, descriptor.version)),
        Err(failure) => {
            let finding = Finding::new("describe", "a descriptor", failure.to_string());
            completed([finding], "")
        }
    }
}

fn contract(context: &Context<'_>) -> CheckResult {
    let descriptor = context.descriptor()?;
    let breach = descriptor
        .check()
        .err()
        .map(|breach| Finding::new("describe", "a valid descriptor", breach.to_string()));
    completed(
        breach,
        format!("{} attributes", descriptor.attributes.len()),
    )
}

fn version(context: &Context<'_>) -> CheckResult {
    let version = &context.descriptor()?.version;
    let is_valid = version.starts_with(|first: char| first.is_ascii_alphanumeric())
        && !version.contains(char::is_whitespace);

    let expected = "a version such as 1.2.3";
    let wrong = (!is_valid).then(|| Finding::new("describe", expected, format!("\"{version}\"")));
    completed(wrong, version)
}
