//! Checks that a new release of a key provider recovers the keys of an old one.

mod releases;
mod requests;

use crate::check::{Check, CheckResult, Finding, completed, not_applicable};
use crate::context::Context;
use crate::generated::Block;
use crate::subject::Kind;
use releases::Releases;

pub(crate) const CHECKS: &[Check] = &[Check::new(
    "upgrade/old-keys",
    "The component reproduces the keys made by the earlier release that --against names, so that existing data still decrypts.",
    check,
)];

const EXPECTED: &str = "the key of the old release";

/// The release to compare with.
pub(crate) struct Previous<'a> {
    pub(crate) context: Context<'a>,
    /// The operator's blocks by address, or why one cannot be evaluated.
    pub(crate) blocks: Vec<(String, Result<Block, String>)>,
}

fn check(context: &Context<'_>) -> CheckResult {
    let previous = context
        .previous
        .ok_or("there is no release to compare with")?;
    let old = &previous.context;
    if old.subject.kind() != context.subject.kind() {
        return completed(
            [Finding::new(
                "the component",
                "the same kind of plugin",
                "another kind",
            )],
            "",
        );
    }
    if context.subject.kind() != Kind::KeyProvider {
        return not_applicable("only key providers have stored data");
    }
    let (Some(old_probe), Some(new_probe)) = (old.probe(), context.probe()) else {
        return Err("a release has no valid descriptor".to_owned());
    };
    let samples = crate::upgrade::compare_samples(old, context);
    let (mut findings, sample_count) = samples.clone().unwrap_or_default();
    let generated = old.generated();
    let is_confirmed = sample_count > 0 && findings.is_empty();
    let releases = Releases::new((old, old_probe), new_probe, is_confirmed);

    let (mut own, mut uncompared) = (Vec::new(), Vec::new());
    for (address, block) in &previous.blocks {
        let rejection = block
            .as_ref()
            .ok()
            .and_then(|block| old_probe.check(block).err());
        if let Some(reason) = rejection.filter(|refusal| refusal.is_rejection()) {
            // The operator has probably adapted the block to the new release already.
            context.note(&format!(
                "{address} was not compared, because the old release rejects it: {reason}"
            ));
            continue;
        }
        match block.clone().and_then(|block| releases.compare_own(&block)) {
            Ok(problem) => own.push(problem.map(|actual| Finding::new(address, EXPECTED, actual))),
            Err(reason) => uncompared.push(format!("{address}: {reason}")),
        }
    }
    let own_count = own.len();
    let (mut blocks, mut count) = (Vec::from_iter(own.into_iter().flatten()), 0);
    match generated {
        None => context
            .note("not covered: generated blocks, because no case works with the old release"),
        Some(generated) if blocks.is_empty() => {
            (blocks, count) = releases.compare_generated(context, &generated)
        }
        Some(_) => {}
    }
    // A failing block says more than the samples that fail for the same reason.
    if !blocks.is_empty() {
        findings = blocks;
    }
    if findings.is_empty() {
        if let Some(reason) = uncompared.into_iter().next() {
            return Err(reason);
        }
        if sample_count + count + own_count == 0 || old_probe.uses_network() && sample_count == 0 {
            return Err(samples
                .err()
                .unwrap_or("no case works with both releases".to_owned()));
        }
    }
    let own = match own_count {
        0 => String::new(),
        1 => "1 configured block, ".to_owned(),
        _ => format!("{own_count} configured blocks, "),
    };
    completed(
        findings,
        format!("{own}{sample_count} samples and {count} generated keys"),
    )
}
