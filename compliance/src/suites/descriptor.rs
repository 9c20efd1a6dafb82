//! What the component says of itself.

use crate::check::{Check, Finding, Judged, judged};
use crate::trial::Trial;

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "descriptor/answers",
        "The component returns a descriptor.",
        answers,
    ),
    Check::new(
        "descriptor/contract",
        "The ID, attribute names, types and defaults follow the contract.",
        contract,
    ),
    Check::new(
        "descriptor/version",
        "The descriptor has a version, so that users can distinguish builds.",
        version,
    ),
];

fn answers(trial: &Trial<'_>) -> Judged {
    match &trial.descriptor {
        Ok(descriptor) => judged([], format!("{} {}", descriptor.id, descriptor.version)),
        Err(failure) => {
            let finding = Finding::new("describe", "a descriptor", failure.to_string());
            judged([finding], "")
        }
    }
}

fn contract(trial: &Trial<'_>) -> Judged {
    let descriptor = trial.descriptor()?;
    let expected = "a valid descriptor";
    let breach = descriptor.breach.as_ref();
    let breach = breach.map(|breach| Finding::new("describe", expected, breach));
    judged(breach, format!("{} attributes", descriptor.attributes))
}

fn version(trial: &Trial<'_>) -> Judged {
    let version = &trial.descriptor()?.version;
    let is_one = version.starts_with(|first: char| first.is_ascii_alphanumeric())
        && !version.contains(char::is_whitespace);
    let expected = "a version such as 1.2.3";
    let wrong = (!is_one).then(|| Finding::new("describe", expected, format!("\"{version}\"")));
    judged(wrong, version)
}
