//! Checks the component against mutations of its own metadata, as an attacker could write them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use rayon::prelude::*;

use crate::check::{Check, CheckResult, Finding, completed, not_applicable};
use crate::context::{Context, HostileResult, with_decryption};
use crate::mutate::Mutator;
use crate::subject::{Failure, FailureKind};

/// How many inputs are held in memory at once.
const BATCH_SIZE: usize = 64;

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "hostile-metadata/no-trap",
        "No metadata makes the component trap. An attacker can modify stored metadata.",
        |context| {
            check(context, "no trap", |failure| {
                (failure.kind == FailureKind::Trap).then(|| failure.message.clone())
            })
        },
    ),
    Check::new(
        "hostile-metadata/typed-answer",
        "Any metadata results in a key, invalid-metadata or an exceeded limit, and no other error.",
        |context| {
            let expected = "a key, invalid-metadata or an exceeded limit";
            check(context, expected, |failure| match failure.kind {
                // `hostile-metadata/no-trap` reports traps.
                FailureKind::InvalidMetadata | FailureKind::Limit | FailureKind::Trap => None,
                _ => Some(failure.to_string()),
            })
        },
    ),
];

/// Checks every failure. `violation` returns the actual result if a failure is unacceptable.
fn check(
    context: &Context<'_>,
    expected: &str,
    violation: impl Fn(&Failure) -> Option<String>,
) -> CheckResult {
    let results = context.hostile.get_or_init(|| run_inputs(context));
    let results = results.as_ref().map_err(Clone::clone)?;
    if results.is_empty() {
        return not_applicable("the provider stores no metadata");
    }
    let wrong = results.iter().filter_map(|(input, result)| {
        let actual = violation(result.as_ref().err()?)?;
        Some(Finding::new(input, expected, actual))
    });
    let seed = context.options.seed;
    completed(wrong, format!("{} inputs, seed {seed}", results.len()))
}

/// Feeds hostile metadata to the component, on all cores.
///
/// The calls run in rayon's global thread pool, which components that are tested in parallel share.
/// If each component had its own threads, together they could exhaust the host's pool of
/// WebAssembly instances.
fn run_inputs(context: &Context<'_>) -> Result<Vec<HostileResult>, String> {
    let (settings, first) = context.first_response()?;
    let Some(metadata) = first.decision.metadata else {
        return Ok(Vec::new());
    };
    let settings = with_decryption(&settings);
    let run = |text: String| {
        let decide = || context.subject.decide(&settings, Some(&text)).map(drop);
        let result = catch_unwind(AssertUnwindSafe(decide)).unwrap_or_else(|_| {
            Err(Failure {
                kind: FailureKind::Trap,
                message: "the host panicked".to_owned(),
            })
        });
        (preview(&text), result)
    };
    let mut inputs =
        Mutator::new(context.options.seed, &metadata).inputs(context.options.hostile_inputs);
    let mut results = Vec::new();
    // With large metadata, generating all inputs at once would exhaust memory.
    while !context.has_timed_out() {
        let batch: Vec<_> = inputs.by_ref().take(BATCH_SIZE).collect();
        if batch.is_empty() {
            break;
        }
        let pending = batch
            .into_par_iter()
            .take_any_while(|_| !context.has_timed_out());
        results.par_extend(pending.map(run));
    }
    Ok(results)
}

/// The start of an input, escaped for display.
fn preview(text: &str) -> String {
    let beginning: String = text.chars().take(160).collect();
    let more = match beginning.len() < text.len() {
        true => " …",
        false => "",
    };
    format!("metadata {}{more}", beginning.escape_debug())
}
