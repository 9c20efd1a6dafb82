//! Runs the comparison backwards, to tell the operator if an upgrade is one-way.

use super::{Comparison, Releases, samples};
use crate::context::{Context, Previous};
use crate::generator::{Budget, TrialBlock};
use crate::suites::properties::Generated;

const BUDGET: u64 = 450;

/// Adds a note if the old release cannot read what the new one writes for an existing block.
pub(super) fn note_if_one_way(
    previous: &Previous<'_>,
    context: &Context<'_>,
    forward: &Releases<'_>,
) {
    let loss = if forward.new.uses_network() {
        samples::loss_on_rollback(&previous.context, context)
            .map(|loss| format!("the main block: {loss}"))
    } else {
        first_loss(previous, &forward.reversed(context))
    };

    if let Some(loss) = loss {
        context.note(&format!(
            "the upgrade is one-way: everyone who reads the state must upgrade first, and reverting the pin is no rollback; the old release cannot read the new one's data for {loss}"
        ));
    }
}

/// Names the first block whose new data is lost, and says why. The operator's blocks come first.
fn first_loss(previous: &Previous<'_>, backward: &Releases<'_>) -> Option<String> {
    let mut blocks = Vec::new();
    for (address, block) in &previous.blocks {
        blocks.extend(block.iter().map(|block| (address.clone(), block)));
    }
    if let Some(generated) = Generated::of(&previous.context) {
        for (trial, _) in generated.blocks.working() {
            blocks.push((generated.changes(&trial.block), &trial.block));
        }
    }

    Budget::new(backward.old, BUDGET)
        .map(blocks, |(name, block)| {
            Some(format!("{name}: {}", loss(backward, block)?))
        })
        .into_iter()
        .flatten()
        .next()
}

fn loss(backward: &Releases<'_>, block: &TrialBlock) -> Option<String> {
    let writer = backward.old;
    let reader = backward.new;

    let written = writer.run(block).ok()?.written?;
    let Comparison::Lost(loss) = backward.compare(block, &written) else {
        return None;
    };

    // The new release may send more to a KMS, such as a header, without storing anything else.
    let own = reader.run(block).ok()?.written?;
    let is_read_as_own =
        reader.is_kms() && reader.read(block, written.metadata.as_deref()).ok() == Some(own.key);
    (!is_read_as_own).then_some(loss)
}
