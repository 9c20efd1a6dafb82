//! Running checks over a component.

use std::time::Instant;

use crate::case::Cases;
use crate::check::{Check, Finding, Judgement, Outcome};
use crate::subject::Subject;
use crate::suites;
use crate::trial::Trial;

pub use crate::suites::checks;
pub use crate::trial::Options;

/// A name is neither a suite nor a check.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown suite or check \"{name}\"\nhelp: the suites are {suites}")]
pub struct UnknownName {
    name: String,
    suites: String,
}

/// The checks of suites by name, and checks by identifier; without a name, all.
///
/// # Errors
/// [`UnknownName`].
pub fn select(names: &[String]) -> Result<Vec<Check>, UnknownName> {
    let selects = |name: &String, check: &Check| name == check.id || name == check.suite();
    let mut checks = checks();
    let is_known = |name: &&String| checks.iter().any(|check| selects(name, check));
    if let Some(name) = names.iter().find(|name| !is_known(name)) {
        return Err(UnknownName {
            name: name.clone(),
            suites: suites::names().join(", "),
        });
    }
    checks.retain(|check| names.is_empty() || names.iter().any(|name| selects(name, check)));
    Ok(checks)
}

/// Judges a component. A descriptor that breaks the contract ends it: the other
/// checks cannot be run, and are skipped.
pub fn judge(
    subject: &dyn Subject,
    cases: Option<&Cases>,
    checks: &[Check],
    options: Options,
) -> Vec<Judgement> {
    let trial = Trial::new(subject, cases, options);
    let concern = |check: &&Check| check.kind.is_none_or(|kind| kind == subject.kind());
    let checks = checks.iter().filter(concern);
    let checks = checks.filter(|check| check.suite() != "kms" || subject.kms().is_some());
    let judge = |check: &Check| {
        let started = Instant::now();
        Judgement {
            check: *check,
            outcome: outcome(check, &trial),
            milliseconds: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        }
    };
    checks.map(judge).collect()
}

fn outcome(check: &Check, trial: &Trial<'_>) -> Outcome {
    if trial.is_late() {
        return Outcome::Skipped("the suite timed out".to_owned());
    }
    // What is decoded by a broken descriptor says nothing of the component.
    let described = trial.descriptor.as_ref().ok();
    let is_usable = described.is_some_and(|descriptor| descriptor.breach.is_none());
    if !is_usable && check.suite() != "descriptor" {
        return Outcome::Skipped("the component's descriptor is invalid".to_owned());
    }
    let judged = (check.run)(trial);
    if trial.is_late() {
        let expected = format!("all checks within {:?}", trial.options.time);
        let late = Finding::new("the component", expected, "a timeout");
        return Outcome::Failed(vec![late]);
    }
    match judged {
        Err(reason) => Outcome::Skipped(reason),
        Ok((findings, looked_at)) if findings.is_empty() => Outcome::Passed(looked_at),
        Ok((findings, _)) if check.fails => Outcome::Failed(findings),
        Ok((findings, _)) => Outcome::Warned(findings),
    }
}
