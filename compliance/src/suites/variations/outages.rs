//! Judges how the calls of an example handle an outage.

use super::Original;
use super::run::{Call, Run};
use crate::case::Answer;
use crate::check::Finding;
use crate::context::Context;
use crate::interruption::Interruption;
use crate::recorded::Variations;
use crate::subject::{FailureKind, Settings};

/// Returns the traps. An outage that only an example's own block hides is a note, because that may
/// be the purpose of its attributes.
pub(crate) fn report_outages(context: &Context<'_>) -> Vec<Finding> {
    let results = super::results(context);
    for note in results.hidden_outages.values() {
        context.note(note);
    }
    results.traps.clone()
}

pub(super) fn judge(
    original: &Original<'_>,
    interruption: Interruption,
    varied: &Run,
    case: &str,
    results: &mut Variations,
) {
    // `examples/results` reports an example that fails even without an outage.
    if !original.run.calls.have_succeeded() {
        return;
    }
    let example = original.example;

    for call in &varied.calls.all {
        let name = call.name;
        if let Some(failure) = &call.failure {
            if failure.kind == FailureKind::Trap {
                let expected = format!("an error from `{name}`");
                results
                    .traps
                    .push(Finding::new(case, expected, failure.to_string()));
            }
        } else if !example.attributes.is_empty() && is_hidden(original, interruption, varied, call)
        {
            let note = format!(
                "{case}: `{name}` returns no error, so the user does not learn of the failure"
            );
            results.hidden_outages.entry(example.line).or_insert(note);
        }
    }
}

/// Whether a successful call needed a request that failed. A later request, such as a logout, may
/// be optional.
fn is_hidden(
    original: &Original<'_>,
    interruption: Interruption,
    varied: &Run,
    call: &Call,
) -> bool {
    let Some(answer) = &varied.calls.answer else {
        return !call.requests.is_empty() && call.requests.start >= interruption.after;
    };

    varied.calls.answer != original.run.calls.answer
        && !intended_fallbacks(original.context, &original.settings).contains(&answer.as_str())
}

/// The answers that the examples of a block state for a failing service.
pub(crate) fn intended_fallbacks(context: &Context<'_>, settings: &Settings) -> Vec<&'static str> {
    context
        .examples
        .iter()
        .filter(|example| {
            example
                .http
                .iter()
                .any(|entry| entry.status.is_server_error() || entry.status == 429)
        })
        .filter(|example| {
            context
                .example_block(example)
                .is_ok_and(|block| block.attributes == settings.attributes)
        })
        .filter_map(|example| example.answer)
        .map(Answer::name)
        .collect()
}
