//! Selects checks and runs them on a component.

use std::time::Instant;

use keyhost_secrets::message::{Explain, Message, message};

use crate::case::Cases;
use crate::check::{Check, Finding, Judgement, MAXIMUM_FINDINGS, Note, Outcome};
use crate::context::Context;
use crate::subject::Subject;
use crate::suites;
use crate::untrusted::shown;

pub use crate::context::Options;
pub use crate::suites::checks;

/// A name is neither a suite nor a check.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
pub struct UnknownName {
    name: String,
    suites: String,
}

impl Explain for UnknownName {
    fn explain(&self) -> Message {
        let Self { name, suites } = self;
        message!(
            "unknown suite or check \"{name}\"",
            help = "the suites are {suites}"
        )
    }
}

/// Selects checks by suite name or check ID. If `names` is empty, selects all checks.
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

/// Runs the checks that apply to a component. If its descriptor is invalid, only the `descriptor`
/// suite runs and the other checks are skipped. The `generated` and `upgrade` suites need
/// [`Harness`](crate::Harness).
pub fn run(
    subject: &dyn Subject,
    cases: Option<&Cases>,
    checks: &[Check],
    options: Options,
) -> Vec<Judgement> {
    run_in(&Context::new(subject, cases, options), checks).0
}

pub(crate) fn run_in(context: &Context<'_>, checks: &[Check]) -> (Vec<Judgement>, Vec<Note>) {
    let subject = context.subject;
    let applies = |check: &&Check| match check.suite() {
        _ if check.kind.is_some_and(|kind| kind != subject.kind()) => false,
        _ if check.id == "generated/escaping" => context.uses_network(),
        "kms" => subject.kms().is_some(),
        "upgrade" => context.previous.is_some(),
        _ => true,
    };
    let mut judgements = Vec::new();
    let mut all_notes = Vec::new();
    for check in checks.iter().filter(applies) {
        let started = Instant::now();
        let (outcome, notes) = run_one(check, context);
        all_notes.extend(notes);
        judgements.push(Judgement {
            check: *check,
            outcome,
            milliseconds: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        });
    }
    (judgements, all_notes)
}

pub(crate) fn run_one(check: &Check, context: &Context<'_>) -> (Outcome, Vec<Note>) {
    let outcome = outcome(check, context);
    let mut texts = context.take_notes();
    let more = texts.len().saturating_sub(MAXIMUM_FINDINGS);
    texts.truncate(MAXIMUM_FINDINGS);
    texts.extend((more > 0).then(|| format!("{more} more notes")));
    let notes = texts.into_iter().map(|text| Note {
        check: check.id,
        text,
    });
    (outcome, notes.collect())
}

/// See [`run`].
#[deprecated(note = "use `run`")]
pub fn judge(
    subject: &dyn Subject,
    cases: Option<&Cases>,
    checks: &[Check],
    options: Options,
) -> Vec<Judgement> {
    run(subject, cases, checks, options)
}

fn outcome(check: &Check, context: &Context<'_>) -> Outcome {
    if context.has_timed_out() {
        return Outcome::Skipped("the suite timed out".to_owned());
    }
    // Skip the other suites if the descriptor is invalid, because cases that are decoded with it
    // prove nothing about the component.
    let described = context.descriptor.as_ref().ok();
    let is_usable = described.is_some_and(|descriptor| descriptor.breach.is_none());
    if !is_usable && check.suite() != "descriptor" {
        return Outcome::Skipped("the component's descriptor is invalid".to_owned());
    }
    let result = (check.run)(context);
    if context.has_timed_out() {
        let expected = format!("all checks within {:?}", context.options.time);
        let timeout = Finding::new("the component", expected, "a timeout");
        return Outcome::Failed(vec![timeout]);
    }
    match result {
        Err(reason) => Outcome::Skipped(shown(&reason)),
        Ok((findings, summary)) if findings.is_empty() => Outcome::Passed(shown(&summary)),
        Ok((findings, _)) if check.fails => Outcome::Failed(findings),
        Ok((findings, _)) => Outcome::Warned(findings),
    }
}
