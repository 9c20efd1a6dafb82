//! Checks that no block makes the component trap, and notes the blocks that fail late.
//!
//! The requests of most generated blocks fail, because they reach no server. If a provider traps
//! after such a failure even in every valid case, its traps say nothing about the block, and are
//! only notes.

use serde_json::Value;

use super::Generated;
use crate::check::{CheckResult, completed};
use crate::generator::{Block, Refusal};

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    let trials = generated.blocks.trials();
    let examples = |message: fn(&Generated<'_>, &Block, &Refusal) -> Option<String>| {
        let failures = trials.iter().filter_map(|trial| {
            let text = message(generated, &trial.block, trial.result.as_ref().err()?)?;
            Some((trial.block.clone(), text))
        });
        generated.smallest(failures.collect(), |block| {
            message(generated, block, &generated.probe.run(block).err()?)
        })
    };

    for (block, message) in examples(late_failure) {
        let block = generated.changes(&block);
        generated.context.note(&format!(
            "{block} is not rejected as invalid, but then fails: {message}"
        ));
    }

    let findings = examples(trap).into_iter().map(|(block, message)| {
        generated.finding(
            &block,
            "a result, or an error that says what to change",
            message,
        )
    });
    completed(
        findings,
        format!("{} blocks, seed {}", trials.len(), generated.probe.seed),
    )
}

fn trap(generated: &Generated<'_>, block: &Block, refusal: &Refusal) -> Option<String> {
    match refusal {
        Refusal::Trap(message) if !is_tolerated(generated, block) => Some(message.clone()),
        _ => None,
    }
}

/// A failure that loses nothing and names its cause, but that validation could have prevented.
fn late_failure(generated: &Generated<'_>, block: &Block, refusal: &Refusal) -> Option<String> {
    match refusal {
        Refusal::Failed(_) if has_garbled_mock_url(generated, block) => None,
        Refusal::Failed(message) | Refusal::Argument(message) => Some(message.clone()),
        Refusal::Trap(message) if is_tolerated(generated, block) => Some(message.clone()),
        _ => None,
    }
}

/// Whether the suite has changed the mock's URL into another text with the same scheme, such as
/// `https:///mock.invalid`.
///
/// A component need not parse host names and ports, because the host refuses a request with a
/// malformed one. It should still reject an address without a scheme, which is a common mistake.
fn has_garbled_mock_url(generated: &Generated<'_>, block: &Block) -> bool {
    let url = &generated.context.service.url;
    let scheme = url.split_inclusive("://").next().unwrap_or_default();
    let Some(main) = generated.blocks.bases().next() else {
        return false;
    };

    main.block.names().any(|name| {
        let original = main.block.get(name).and_then(Value::as_str);
        let changed = block.get(name).and_then(Value::as_str);
        original.is_some_and(|text| text.starts_with(url))
            && changed.is_some_and(|text| text.starts_with(scheme))
            && changed != original
    })
}

/// Whether a trap for this block is only a note.
fn is_tolerated(generated: &Generated<'_>, block: &Block) -> bool {
    is_beyond_limits(generated, block) || generated.traps_on_failure()
}

/// Whether the block has a number that is too large for any cost or length that the host allows.
fn is_beyond_limits(generated: &Generated<'_>, block: &Block) -> bool {
    generated
        .probe
        .attributes
        .iter()
        .filter_map(|attribute| block.get(&attribute.name).and_then(Value::as_f64))
        .any(|number| number > f64::from(i32::MAX))
}
