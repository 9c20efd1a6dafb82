//! The `generated/*` checks. They test properties on blocks that the suite generates, so that a
//! mistake is found even if the author wrote no case for it.

mod changed_block;
mod ciphertext;
mod distinct_values;
mod effect;
mod escaping;
mod keys;
mod traps;

use std::collections::BTreeSet;

use crate::case::Declaration;
use crate::check::{Check, CheckResult, Finding, Gap, Requirement, not_applicable};
use crate::context::Context;
use crate::generator::{Budget, Exploration, Probe, TrialBlock};
use crate::skip::Skip;
use crate::subject::Kind;

pub(crate) use changed_block::attributes_that_select_the_key;
pub(crate) use ciphertext::example_exchange;
pub(crate) use keys::blocks_for_salts;

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "generated/no-trap",
        "The component does not trap on any generated configuration block.",
        |context| with_blocks(context, traps::check),
    ),
    Check::new(
        "generated/values",
        "Each attribute accepts at least two values, and different values have different effects.",
        |context| with_blocks(context, distinct_values::check),
    ),
    Check::new(
        "generated/effect",
        "Each attribute has an effect in at least one generated block, so that no setting is silently ignored.",
        |context| with_blocks(context, effect::check),
    )
    .finds_gap(Gap::UnshownEffect),
    Check::new(
        "generated/escaping",
        "A secret stays one value in a request's query, form or JSON body, whatever characters it has.",
        |context| with_blocks(context, escaping::check),
    )
    .requires(Requirement::Network),
    Check::new(
        "generated/may-encrypt",
        "For every accepted block, the key has a new salt and depends on every secret.",
        |context| with_blocks(context, keys::may_encrypt),
    )
    .only(Kind::KeyProvider),
    Check::new(
        "generated/round-trip",
        "For every accepted block and any salt, the metadata reproduces the key.",
        |context| with_blocks(context, keys::round_trip),
    )
    .only(Kind::KeyProvider),
    Check::new(
        "generated/changed-block",
        "Data stays readable after an attribute changes: the cost, hash and length come from the metadata.",
        |context| with_blocks(context, changed_block::check),
    )
    .only(Kind::KeyProvider),
    Check::new(
        "generated/ciphertext",
        "The unwrap request always has the ciphertext exactly as the KMS returned it, and the same associated data (AAD) as the wrap request.",
        |context| with_blocks(context, ciphertext::check),
    )
    .only(Kind::KeyProvider),
];

/// The maximum number of different failing blocks that a check reports.
const MAXIMUM_EXAMPLES: usize = 3;

/// The budget for making one failing block smaller.
const SHRINKING: u64 = 60;

/// A component and the blocks that were generated for it.
pub(crate) struct Generated<'a> {
    pub(crate) context: &'a Context<'a>,
    pub(crate) probe: &'a Probe<'a>,
    pub(crate) blocks: &'a Exploration,
}

/// Behavior that may be intended, and that a version 2 case file must therefore declare.
struct Observation {
    declaration: Declaration,
    /// The attribute or field to declare.
    name: String,
    finding: Finding,
}

fn with_blocks(context: &Context<'_>, check: fn(&Generated<'_>) -> CheckResult) -> CheckResult {
    context.cases()?;
    if !context.is_hosted() {
        return not_applicable("only `Harness` generates blocks");
    }

    match Generated::of(context) {
        Some(generated) => check(&generated),
        None if context.uses_network() => {
            context.note("no block was generated, because none works without a server");
            not_applicable("no block works without a server")
        }
        None => Err(Skip::blocked("no block of the case file works")),
    }
}

/// The end of a finding's expected result that offers a declaration.
fn alternative(declaration: Declaration, name: &str) -> String {
    let list = declaration.name();
    format!(", or \"{name}\" in `{list}` under [declared] if this is intended")
}

/// The first few of some attributes, and how many more there are.
fn listed(names: &BTreeSet<String>) -> String {
    const SHOWN: usize = 5;

    let shown: Vec<_> = names
        .iter()
        .take(SHOWN)
        .map(|name| format!("`{name}`"))
        .collect();
    let mut text = shown.join(", ");
    if names.len() > SHOWN {
        text += &format!(" and {} more", names.len() - SHOWN);
    }
    text
}

impl<'a> Generated<'a> {
    /// Generates blocks on the first call. Returns `None` if no block of the case file works.
    pub(crate) fn of(context: &'a Context<'a>) -> Option<Self> {
        let probe = context.probe()?;
        let blocks = context
            .recorded
            .exploration
            .get_or_init(|| Exploration::new(probe, context.valid_blocks(), &context.text()));
        blocks.bases().next()?;

        Some(Self {
            context,
            probe,
            blocks,
        })
    }

    /// Fails if another check has to report why no block can encrypt.
    fn require_key(&self) -> Result<(), Skip> {
        let has_key = self
            .blocks
            .trials()
            .iter()
            .any(|trial| trial.written().is_some());
        if !has_key && !self.probe.uses_network() {
            return Err(Skip::blocked("no block gives a key that may encrypt"));
        }
        Ok(())
    }

    /// Whether a key provider reports the failure of its request by trapping, in every valid case.
    /// Such a provider passed before the suite could generate blocks for it. So it fails only for a
    /// mistake, and not for a similar trap or a missing declaration.
    fn traps_on_failure(&self) -> bool {
        self.blocks.bases().all(|base| {
            base.result
                .as_ref()
                .is_ok_and(|response| response.has_trapped)
        })
    }

    /// Reduces failing blocks to a few small ones that fail for different attributes. `problem`
    /// describes how a block fails, if it does.
    pub(super) fn smallest(
        &self,
        mut failures: Vec<(TrialBlock, String)>,
        problem: impl Fn(&TrialBlock) -> Option<String> + Sync,
    ) -> Vec<(TrialBlock, String)> {
        failures.sort_by_cached_key(|(block, _)| (self.differences(block).len(), block.size()));

        let mut examples: Vec<(TrialBlock, String)> = Vec::new();
        for (block, text) in failures {
            let is_known = examples
                .iter()
                .any(|(example, _)| example.names().all(|name| block.get(name).is_some()));
            if examples.len() < MAXIMUM_EXAMPLES && !is_known {
                examples.push(self.shrink(block, text, &problem));
            }
        }

        examples
    }

    /// Unsets each optional attribute without which the block still fails.
    fn shrink(
        &self,
        mut block: TrialBlock,
        mut text: String,
        problem: impl Fn(&TrialBlock) -> Option<String> + Sync,
    ) -> (TrialBlock, String) {
        let budget = Budget::new(self.probe, SHRINKING);
        for attribute in &self.probe.descriptor.attributes {
            let smaller = block.with(attribute, None);
            if attribute.required || smaller == block {
                continue;
            }

            if let Some(other) = budget.map([&smaller], &problem).pop().flatten() {
                block = smaller;
                text = other;
            }
        }

        (block, text)
    }

    pub(super) fn finding(
        &self,
        block: &TrialBlock,
        expected: &str,
        actual: impl Into<String>,
    ) -> Finding {
        Finding::of_block(&self.probe.hcl(block), expected, actual)
    }

    /// The attributes in which a block differs from the case file's main block, as HCL.
    fn differences(&self, block: &TrialBlock) -> Vec<String> {
        self.blocks
            .bases()
            .take(1)
            .flat_map(|main| block.differences(&main.block, &self.probe.attributes))
            .map(|attribute| block.assignment(attribute))
            .collect()
    }

    /// Describes a block in a few words.
    pub(super) fn changes(&self, block: &TrialBlock) -> String {
        let changed = self.differences(block);
        if changed.is_empty() {
            "the main block".to_owned()
        } else {
            format!("a block with {:.100}", changed.join(" and "))
        }
    }

    /// Drops the observations that the case file declares. The others are findings with a version 2
    /// case file, and notes with version 1 or if the provider [traps](Self::traps_on_failure).
    fn settle(&self, observations: Vec<Observation>) -> Vec<Finding> {
        let mut findings = Vec::new();
        for Observation {
            declaration,
            name,
            mut finding,
        } in observations
        {
            if self.context.declares(declaration, &name) {
                continue;
            }
            if self.context.declared().is_none() || self.traps_on_failure() {
                self.context.note_about(Some(declaration), &finding.actual);
                continue;
            }

            finding.expected += &alternative(declaration, &name);
            findings.push(finding);
        }

        findings
    }
}
