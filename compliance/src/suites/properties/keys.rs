//! Checks the keys that a provider derives for generated blocks.
//!
//! A provider returns a [`Recipe`], the derivation steps that the host is to compute. keyhost
//! encrypts only with a recipe that has no *weakness*, such as a low cost, a salt that is not new,
//! or a secret that the key does not depend on. A weak key can still decrypt.
//!
//! - `generated/may-encrypt` requires that a block's key has no weakness, unless the block asks for
//!   a low cost or length.
//! - `generated/round-trip` requires that the metadata of each strong key reproduces that key.

use std::collections::BTreeSet;

use keyhost_policy::descriptor::{Attribute, AttributeType};

use super::{Generated, metadata_format};
use crate::check::{CheckResult, completed, not_applicable};
use crate::generator::{Budget, KeySource, Probe, Recipe, Response, Salt, Trial, TrialBlock};

/// The budget for one salt with every block, in cheap calls of the component.
const BLOCKS_BUDGET: u64 = 1_500;

/// The budget for every salt with a few blocks, in the same unit.
const SALTS_BUDGET: u64 = 300;

/// The maximum number of blocks that are tried with every salt.
const MAXIMUM_SALTED: usize = 5;

/// An attribute with at most this many working values counts as a choice, such as an encoding.
const MAXIMUM_CHOICES: usize = 4;

const NOT_DERIVED: &str = "the component derives no key without a server";

pub(super) fn may_encrypt(generated: &Generated<'_>) -> CheckResult {
    let derived: Vec<_> = generated
        .blocks
        .working()
        .filter(|(_, response)| recipe(response).is_some())
        .collect();
    if derived.is_empty() {
        return not_applicable(NOT_DERIVED);
    }

    for attribute in &generated.probe.attributes {
        if !attribute.kind.is_hidden() {
            note_weak_choice(generated, attribute, &derived);
        }
    }

    let failures = derived
        .iter()
        .filter_map(|(trial, response)| Some((trial.block.clone(), own_weakness(response)?)));
    let examples = generated.smallest_failures(failures.collect(), |block| {
        own_weakness(&generated.probe.run(block).ok()?)
    });

    let findings = examples
        .iter()
        .map(|(block, text)| generated.finding(block, "a key that may encrypt new data", text));
    completed(findings, format!("{} blocks", derived.len()))
}

/// Describes a weakness for which the component is to blame. A cost or length below the minimum is
/// the user's choice, and old data may need it.
fn own_weakness(response: &Response) -> Option<String> {
    let recipe = recipe(response)?;
    if !recipe.outline().meets_minimums {
        return None;
    }

    let weakness = recipe.weakness()?;
    Some(format!(
        "{weakness}, so keyhost refuses to encrypt with this block"
    ))
}

/// Notes a value that the component offers, but whose cost or length is below the host's minimum in
/// every block. The component offers its defaults and named choices, while any other number is the
/// user's own.
fn note_weak_choice(
    generated: &Generated<'_>,
    attribute: &Attribute,
    derived: &[(&Trial, &Response)],
) {
    // The attribute is certainly the cause only if changing it alone makes a strong block weak. If
    // the main block is weak itself, as with a weak default, `provide/may-encrypt` reports that.
    let main = generated.main;
    if main.strong_key().is_none() {
        return;
    }

    let strong_values: Vec<_> = derived
        .iter()
        .filter(|(trial, _)| trial.strong_key().is_some())
        .map(|(trial, _)| trial.block.value(attribute))
        .collect();

    let weak = derived.iter().find_map(|(trial, response)| {
        let value = trial.block.value(attribute);
        let recipe = recipe(response)?;
        let is_offered =
            attribute.kind != AttributeType::Number || value == attribute.default.as_ref();
        let is_always_too_low = !recipe.outline().meets_minimums && !strong_values.contains(&value);
        if !is_offered || !is_always_too_low {
            return None;
        }

        let changed = trial
            .block
            .differences(&main.block, &generated.probe.attributes);
        if changed != [attribute] {
            return None;
        }

        Some((trial.block.assignment(attribute), recipe.weakness()?))
    });

    if let Some((assignment, weakness)) = weak {
        generated.context.note(&format!(
            "a block with {assignment:.80} can only decrypt: {weakness}"
        ));
    }
}

pub(super) fn round_trip(generated: &Generated<'_>) -> CheckResult {
    // This skips a component whose keys are all weak, unless it uses the network.
    generated.require_key()?;

    let probe = generated.probe;
    let trials: Vec<_> = generated
        .blocks
        .working()
        .filter(|(_, response)| recipe(response).is_some())
        .filter(|(trial, _)| trial.strong_key().is_some())
        .collect();
    if trials.is_empty() {
        return not_applicable(NOT_DERIVED);
    }

    let budget = Budget::new(probe, BLOCKS_BUDGET);
    let results = budget.map(&trials, |(trial, response)| {
        Some((
            trial.block.clone(),
            recovery_problem(probe, &trial.block, response)?,
        ))
    });
    let count = results.len();
    let failures = results.into_iter().flatten().collect();
    let mut examples = generated.smallest_failures(failures, |block| {
        recovery_problem(probe, block, &probe.run(block).ok()?)
    });

    // A block that fails with an ordinary salt says enough, so a salt is reported only otherwise.
    // Its block is not shrunk, because shrinking runs a block with the ordinary salt.
    let salting = Budget::new(probe, SALTS_BUDGET);
    let results = try_salts(generated, &salting);
    let salts = results.len();
    if examples.is_empty() {
        let failures = results.into_iter().flatten();
        examples.extend(failures.min_by_key(|(block, _)| block.size()));
    }

    for (budget, items) in [(budget, "blocks"), (salting, "salts")] {
        if budget.was_exceeded() {
            generated.context.note(&format!(
                "not covered: the run is bounded, and left out some {items}"
            ));
        }
    }

    let findings = examples
        .iter()
        .map(|(block, text)| generated.finding(block, "the same key from the metadata", text));
    completed(findings, format!("{count} blocks, and {salts} more salts"))
}

/// Tries a few blocks with every [`Salt`], some of which have bytes that an encoding may lose.
/// Returns one item for each attempt, with the block and the problem if it failed.
fn try_salts(generated: &Generated<'_>, budget: &Budget<'_>) -> Vec<Option<(TrialBlock, String)>> {
    let probe = generated.probe;
    let blocks = blocks_for_salts(generated);
    let salted = Salt::all().flat_map(|salt| blocks.iter().map(move |block| (*block, salt)));

    budget.map(salted, |(block, salt)| {
        let text = match probe.write(block, salt) {
            Ok(response) => recovery_problem(probe, block, &response)?,
            Err(refusal) => format!("for some salts, there is no key: {refusal}"),
        };
        Some((block.clone(), text))
    })
}

/// Why a new key cannot be recovered from its metadata. `None` if it can, or if it is weak, because
/// keyhost then encrypts nothing with it.
fn recovery_problem(probe: &Probe<'_>, block: &TrialBlock, response: &Response) -> Option<String> {
    let written = response.written.as_ref()?;
    if recipe(response)?.weakness().is_some() {
        return None;
    }

    let result = match probe.read(block, written.metadata.as_deref()) {
        Ok(key) if key == written.key => return None,
        // A network provider may make a new key by itself, but need its service to recover it.
        // Offline, it gets no response, so there is nothing to compare.
        Ok(KeySource::Request(_)) => return None,
        Ok(KeySource::Recipe(_)) => "gives a different key".to_owned(),
        Err(refusal) => format!("is refused ({refusal})"),
    };

    let metadata = written.metadata.as_deref().unwrap_or("(none)");
    Some(format!(
        "encrypting fails, because its own metadata {result}: {metadata}"
    ))
}

/// A few blocks that may encode their salts differently: they differ in the fields of their
/// metadata, in the length of a salt, or in a choice between a few values. `upgrade/old-keys`
/// tries its salts with these blocks too.
pub(crate) fn blocks_for_salts<'a>(generated: &'a Generated<'_>) -> Vec<&'a TrialBlock> {
    let choices: Vec<_> = generated
        .probe
        .attributes
        .iter()
        .filter(|attribute| {
            !attribute.kind.is_hidden()
                && generated.blocks.values(attribute).len() <= MAXIMUM_CHOICES
        })
        .collect();

    let mut seen = BTreeSet::new();
    generated
        .blocks
        .working()
        .filter_map(|(trial, response)| {
            let fields = metadata_format(trial.strong_key()?.metadata.as_deref()?);
            // The remainder decides the padding in base64.
            let salts: Vec<_> = recipe(response)?
                .outline()
                .derivations
                .iter()
                .map(|kdf| kdf.salt.len() % 3)
                .collect();
            let choices: Vec<_> = choices
                .iter()
                .map(|attribute| trial.block.assignment(attribute))
                .collect();

            seen.insert((fields, salts, choices))
                .then_some(&trial.block)
        })
        .take(MAXIMUM_SALTED)
        .collect()
}

/// The recipe of a block's new key. `None` if there is no key, or if a service returns it.
fn recipe(response: &Response) -> Option<&Recipe> {
    match &response.written.as_ref()?.key {
        KeySource::Recipe(recipe) => Some(recipe),
        KeySource::Request(_) => None,
    }
}
