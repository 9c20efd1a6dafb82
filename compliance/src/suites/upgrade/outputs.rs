//! Checks that a new release of an ephemeral resource keeps its deterministic outputs, such as a
//! subkey with which a user has encrypted data.

use super::{BUDGET, NO_DESCRIPTOR};
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::{Context, Previous};
use crate::generator::{Budget, Probe, Refusal, TrialBlock};
use crate::skip::Skip;
use crate::suites::properties::Generated;

const EXPECTED: &str = "the outputs of the old release";

/// How many openings must agree before a change is reported, since a short random output may repeat.
const OPENINGS: u64 = 32;

pub(super) fn check(previous: &Previous<'_>, context: &Context<'_>) -> CheckResult {
    let old = previous
        .context
        .probe()
        .ok_or_else(|| Skip::blocked(NO_DESCRIPTOR))?;
    let new = context
        .probe()
        .ok_or_else(|| Skip::blocked(NO_DESCRIPTOR))?;
    if old.uses_network() {
        return not_applicable("the outputs depend on a service");
    }

    let blocks = blocks(previous, context);
    let budget = Budget::new(old, BUDGET);
    let mut count = 0;
    let mut rejection = None;
    for (address, block) in blocks {
        // One at a time, because confirming a change is costly and the first is enough.
        let mut results = budget.map([block], |block| compare(old, new, block));
        match results.pop().flatten() {
            None => {}
            Some(Comparison::Same) => count += 1,
            Some(Comparison::Rejected(refusal)) => rejection = rejection.or(Some(refusal)),
            Some(Comparison::Changed(change)) => {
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

/// The operator's blocks with their addresses, then the generated ones.
fn blocks<'a>(
    previous: &'a Previous<'_>,
    context: &Context<'_>,
) -> Vec<(Option<&'a str>, &'a TrialBlock)> {
    let mut blocks = Vec::new();
    for (address, block) in &previous.blocks {
        match block {
            Ok(block) => blocks.push((Some(address.as_str()), block)),
            Err(reason) => context.note(&format!("{address} was not compared: {reason}")),
        }
    }

    if let Some(generated) = Generated::of(&previous.context) {
        for (trial, _) in generated.blocks.working() {
            blocks.push((None, &trial.block));
        }
    } else {
        context.note("not covered: generated blocks, because no case works with the old release");
    }

    blocks
}

/// What the new release makes of a block's deterministic outputs.
enum Comparison {
    Same,
    Changed(String),
    /// The new release does not accept the block.
    Rejected(Refusal),
}

/// Returns `None` if the block has no deterministic output.
fn compare(old: &Probe<'_>, new: &Probe<'_>, block: &TrialBlock) -> Option<Comparison> {
    let mut stable = old.outputs(block, 0).ok()?;
    let second = old.outputs(block, 1).ok()?;
    stable.retain(|output| second.contains(output));
    if stable.is_empty() {
        return None;
    }

    if let Err(refusal) = new.check(block) {
        return Some(Comparison::Rejected(refusal));
    }
    let after = match new.outputs(block, 0) {
        Ok(after) => after,
        Err(refusal) => return Some(Comparison::Changed(format!("opening fails: {refusal}"))),
    };

    stable.retain(|output| !after.contains(output));
    for round in 2..OPENINGS {
        if stable.is_empty() {
            break;
        }
        let again = old.outputs(block, round).ok()?;
        stable.retain(|output| again.contains(output));
    }

    Some(match stable.first() {
        Some((name, _)) => Comparison::Changed(format!("the output `{name}` changes")),
        None => Comparison::Same,
    })
}
