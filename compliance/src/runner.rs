//! Selects checks and runs them on a component.

use std::time::Instant;

use keyhost_secrets::message::{Explain, Message, message};

use crate::case::Declaration;
use crate::check::{Check, Finding, Judgement, MAXIMUM_FINDINGS, Note, Outcome, Requirement};
use crate::context::Context;
use crate::skip::Skip;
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
    let mut checks = checks();
    if names.is_empty() {
        return Ok(checks);
    }

    for name in names {
        if !checks.iter().any(|check| selects(name, check)) {
            return Err(UnknownName {
                name: name.clone(),
                suites: suites::names().join(", "),
            });
        }
    }

    checks.retain(|check| names.iter().any(|name| selects(name, check)));
    Ok(checks)
}

fn selects(name: &str, check: &Check) -> bool {
    name == check.id || name == check.suite()
}

/// Runs the checks that apply, one at a time and in order. If the descriptor is invalid, only the
/// `descriptor` suite runs, and the other checks are skipped.
pub(crate) fn run(context: &Context<'_>, checks: &[Check]) -> (Vec<Judgement>, Vec<Note>) {
    let mut judgements = Vec::new();
    let mut all_notes = Vec::new();

    for check in checks.iter().filter(|check| applies(check, context)) {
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

/// Whether a check belongs in the component's report at all.
fn applies(check: &Check, context: &Context<'_>) -> bool {
    if check
        .kind
        .is_some_and(|kind| kind != context.subject.kind())
    {
        return false;
    }

    match check.requirement {
        Some(Requirement::Network) => context.uses_network(),
        Some(Requirement::Kms) => context.subject.kms().is_some(),
        Some(Requirement::OwnKeys) => context.subject.has_own_keys(),
        Some(Requirement::EarlierRelease) => context.previous.is_some(),
        None => true,
    }
}

pub(crate) fn run_one(check: &Check, context: &Context<'_>) -> (Outcome, Vec<Note>) {
    context.subject.crashes.start_check(check.id);

    let outcome = outcome(check, context);
    let notes = take_notes(check, context);
    (outcome, notes)
}

fn outcome(check: &Check, context: &Context<'_>) -> Outcome {
    if context.has_timed_out() {
        return Outcome::Skipped("the suite timed out".to_owned());
    }

    // Skip the other suites if the descriptor is invalid, because cases that are decoded with it
    // prove nothing about the component.
    let is_usable = context
        .descriptor()
        .is_ok_and(|descriptor| descriptor.check().is_ok());
    if !is_usable && !check.tests_descriptor {
        return Outcome::Skipped("the component's descriptor is invalid".to_owned());
    }

    let result = (check.run)(context);
    if context.has_timed_out() {
        let expected = format!("all checks within {:?}", context.options.time);
        let timeout = Finding::new("the component", expected, "a timeout");
        return Outcome::Failed(vec![timeout]);
    }

    match result {
        Err(Skip::NotApplicable(reason)) => Outcome::NotApplicable(shown(&reason)),
        Err(Skip::Blocked(reason)) => Outcome::Skipped(shown(&reason)),
        Ok((findings, summary)) if findings.is_empty() => Outcome::Passed(shown(&summary)),
        Ok((findings, _)) => Outcome::Failed(findings),
    }
}

/// The notes of the check that has just run. Those beyond [`MAXIMUM_FINDINGS`] are only counted.
fn take_notes(check: &Check, context: &Context<'_>) -> Vec<Note> {
    let mut notes = context.take_notes();
    if notes.len() > MAXIMUM_FINDINGS {
        let omitted = notes.split_off(MAXIMUM_FINDINGS);
        notes.push((format!("{} more notes", omitted.len()), None));
    }

    notes
        .into_iter()
        .map(|(text, declaration)| Note {
            check: check.id,
            text,
            repeats_selects_key: matches!(declaration, Some(Declaration::SelectsKey)),
        })
        .collect()
}
