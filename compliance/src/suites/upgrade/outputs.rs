//! Checks that a new release of an ephemeral resource keeps its deterministic outputs, such as a
//! subkey with which a user has encrypted data.

use super::BUDGET;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::{Context, Previous};
use crate::generator::{Block, Budget, Probe, Refusal};
use crate::suites::properties::Generated;

const EXPECTED: &str = "the outputs of the old release";

/// How many openings must agree before a change is reported, since a short random output may repeat.
const OPENINGS: u64 = 32;

pub(super) fn check(previous: &Previous<'_>, context: &Context<'_>) -> CheckResult {
    let (Some(old), Some(new)) = (previous.context.probe(), context.probe()) else {
        return Err("a release has no valid descriptor".to_owned());
    };
    if old.uses_network() {
        return not_applicable("the outputs depend on a service");
    }
    let mut blocks = Vec::new();
    for (address, block) in &previous.blocks {
        match block {
            Ok(block) => blocks.push((Some(address), block)),
            Err(reason) => context.note(&format!("{address} was not compared: {reason}")),
        }
    }
    match Generated::of(&previous.context) {
        Some(it) => blocks.extend(it.blocks.working().map(|(trial, _)| (None, &trial.block))),
        None => context
            .note("not covered: generated blocks, because no case works with the old release"),
    }
    let budget = Budget::new(old, BUDGET);
    let mut count = 0;
    let mut rejection = None;
    for (address, block) in blocks {
        // One at a time, because confirming a change is costly and the first is enough.
        match budget
            .map([block], |it| compare(old, new, it))
            .pop()
            .flatten()
        {
            None => {}
            Some(Ok(None)) => count += 1,
            Some(Err(refusal)) => rejection = rejection.or(Some(refusal)),
            Some(Ok(Some(change))) => {
                let finding = match address {
                    Some(address) => Finding::new(address, EXPECTED, change),
                    None => Finding::of_block(&old.hcl(block), EXPECTED, change),
                };
                return completed([finding], "");
            }
        }
    }
    if let Some(reason) = rejection {
        context.note(&format!(
            "the new release rejects a block that the old one accepts: {reason}"
        ));
    }
    if budget.was_exceeded() {
        context.note("not covered: the run is bounded, and left out some blocks");
    }
    match count {
        0 => not_applicable("there is no deterministic output to compare"),
        1 => completed([], "1 block"),
        _ => completed([], format!("{count} blocks")),
    }
}

/// How a block's deterministic outputs change, or why the new release rejects the block. `None` if
/// it has no such output.
fn compare(
    old: &Probe<'_>,
    new: &Probe<'_>,
    block: &Block,
) -> Option<Result<Option<String>, Refusal>> {
    let mut stable = old.outputs(block, 0).ok()?;
    let second = old.outputs(block, 1).ok()?;
    stable.retain(|it| second.contains(it));
    if stable.is_empty() {
        return None;
    }
    if let Err(refusal) = new.check(block) {
        return Some(Err(refusal));
    }
    let after = match new.outputs(block, 0) {
        Ok(after) => after,
        Err(refusal) => return Some(Ok(Some(format!("opening fails: {refusal}")))),
    };
    stable.retain(|it| !after.contains(it));
    for round in 2..OPENINGS {
        if stable.is_empty() {
            break;
        }
        let again = old.outputs(block, round).ok()?;
        stable.retain(|it| again.contains(it));
    }
    Some(Ok(stable
        .first()
        .map(|(name, _)| format!("the output `{name}` changes"))))
}
