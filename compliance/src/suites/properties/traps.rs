//! Checks that no block makes the component trap, and notes the blocks that fail late.
//!
//! The requests of most generated blocks fail, because they reach no server. If a provider traps
//! after such a failure even in every valid case, its traps say nothing about the block, and are
//! only notes.

use serde_json::Value;

use super::Generated;
use crate::check::{CheckResult, completed};
use crate::generator::{Refusal, TrialBlock};

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    let trials = generated.blocks.trials();
    let examples = |message: fn(&Generated<'_>, &TrialBlock, &Refusal) -> Option<String>| {
        let failures = trials.iter().filter_map(|trial| {
            let text = message(generated, &trial.block, trial.result.as_ref().err()?)?;
            Some((trial.block.clone(), text))
        });
        generated.smallest_failures(failures.collect(), |block| {
            message(generated, block, &generated.probe.run(block).err()?)
        })
    };

    for (block, message) in examples(late_failure) {
        let block = generated.describe(&block);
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

fn trap(generated: &Generated<'_>, block: &TrialBlock, refusal: &Refusal) -> Option<String> {
    match refusal {
        Refusal::Trap(message) if !is_tolerated(generated, block) => Some(message.clone()),
        _ => None,
    }
}

/// A failure that loses nothing and names its cause, but that validation could have prevented.
fn late_failure(
    generated: &Generated<'_>,
    block: &TrialBlock,
    refusal: &Refusal,
) -> Option<String> {
    match refusal {
        Refusal::Failed(_) if has_garbled_request(generated, block) => None,
        Refusal::Failed(message) | Refusal::Argument(message) => Some(message.clone()),
        Refusal::Trap(message) if is_tolerated(generated, block) => Some(message.clone()),
        _ => None,
    }
}

/// Whether the suite has given a network component a value that may not fit into a request, such as
/// `https:///mock.invalid` or a name with a line break.
///
/// The component need not validate the syntax of URLs and headers, because the host refuses a
/// malformed request. It should still reject an address without a scheme, which is a common mistake.
fn has_garbled_request(generated: &Generated<'_>, block: &TrialBlock) -> bool {
    let Generated {
        context,
        probe,
        blocks,
        ..
    } = generated;
    let Some(main) = blocks.bases().next().filter(|_| probe.uses_network()) else {
        return false;
    };

    let url = &context.service.url;
    let scheme = url.split_inclusive("://").next().unwrap_or_default();
    block
        .differences(&main.block, &probe.attributes)
        .into_iter()
        .any(|attribute| {
            let changed = block.value(attribute);
            let is_garbled_url =
                starts_with(main.block.value(attribute), url) && starts_with(changed, scheme);
            is_garbled_url || changed.is_some_and(has_unusual_character)
        })
}

fn starts_with(value: Option<&Value>, prefix: &str) -> bool {
    value
        .and_then(Value::as_str)
        .is_some_and(|text| text.starts_with(prefix))
}

/// Whether a string anywhere in the value has a space, a character outside ASCII, or one that JSON
/// has to escape.
fn has_unusual_character(value: &Value) -> bool {
    let json = value.to_string();
    json.contains(|character: char| character == '\\' || !character.is_ascii_graphic())
}

/// Whether a trap for this block is only a note.
fn is_tolerated(generated: &Generated<'_>, block: &TrialBlock) -> bool {
    is_beyond_limits(generated, block) || generated.traps_on_failure()
}

/// Whether the block has a number that is too large for any cost or length that the host allows.
fn is_beyond_limits(generated: &Generated<'_>, block: &TrialBlock) -> bool {
    generated
        .probe
        .attributes
        .iter()
        .filter_map(|attribute| block.get(&attribute.name).and_then(Value::as_f64))
        .any(|number| number > f64::from(i32::MAX))
}
