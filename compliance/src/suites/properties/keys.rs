//! Checks the keys that a provider derives for generated blocks.

use std::collections::BTreeSet;

use keyhost_policy::descriptor::{Attribute, AttributeType};

use super::Generated;
use crate::check::{CheckResult, completed, not_applicable};
use crate::generator::{Budget, KeySource, Probe, Recipe, Response, Salt, Trial, TrialBlock};
use crate::mutate::shape;

/// The budget for one salt with every block.
const BLOCKS_BUDGET: u64 = 1_500;

/// The budget for every salt with a few blocks.
const SALTS_BUDGET: u64 = 300;

/// The maximum number of blocks that are tried with every salt.
const MAXIMUM_SALTED: usize = 5;

const NOT_DERIVED: &str = "the component derives no key without a server";

fn recipe(response: &Response) -> Option<&Recipe> {
    match &response.written.as_ref()?.key {
        KeySource::Recipe(recipe) => Some(recipe),
        KeySource::ObservedRequest(_) => None,
    }
}

pub(super) fn may_encrypt(generated: &Generated<'_>) -> CheckResult {
    // A cost or length below the minimum is the user's choice, and old data may need it.
    let problem = |response: &Response| {
        let weakness = recipe(response)
            .filter(|recipe| recipe.outline().meets_minimums)?
            .weakness()?;
        Some(format!(
            "{weakness}, so keyhost refuses to encrypt with this block"
        ))
    };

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
        .filter_map(|(trial, response)| Some((trial.block.clone(), problem(response)?)));
    let examples = generated.smallest(failures.collect(), |block| {
        problem(&generated.probe.run(block).ok()?)
    });

    let findings = examples
        .iter()
        .map(|(block, text)| generated.finding(block, "a key that may encrypt new data", text));
    completed(findings, format!("{} blocks", derived.len()))
}

/// Notes a default or a named choice whose cost or length is always below the host's minimum.
fn note_weak_choice(
    generated: &Generated<'_>,
    attribute: &Attribute,
    derived: &[(&Trial, &Response)],
) {
    let strong: Vec<_> = derived
        .iter()
        .filter(|(trial, _)| trial.written().is_some())
        .map(|(trial, _)| trial.block.value(attribute))
        .collect();

    let weak = derived.iter().find_map(|(trial, response)| {
        let value = trial.block.value(attribute);
        let recipe = recipe(response)?;
        let is_choice =
            attribute.kind != AttributeType::Number || value == attribute.default.as_ref();
        if !is_choice || recipe.outline().meets_minimums || strong.contains(&value) {
            return None;
        }

        let main = generated
            .blocks
            .bases()
            .next()
            .filter(|main| main.written().is_some())?;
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
    generated.require_key()?;

    let probe = generated.probe;
    let trials: Vec<_> = generated
        .blocks
        .working()
        .filter(|(_, response)| recipe(response).is_some())
        .filter(|(trial, _)| trial.written().is_some())
        .collect();
    if trials.is_empty() {
        return not_applicable(NOT_DERIVED);
    }

    let budget = Budget::new(probe, BLOCKS_BUDGET);
    let results = budget.map(&trials, |(trial, response)| {
        Some((trial.block.clone(), problem(probe, &trial.block, response)?))
    });
    let count = results.len();
    let failures = results.into_iter().flatten().collect();
    let mut examples = generated.smallest(failures, |block| {
        problem(probe, block, &probe.run(block).ok()?)
    });

    let salting = Budget::new(probe, SALTS_BUDGET);
    let results = try_salts(generated, &salting);
    let salts = results.len();
    if examples.is_empty() {
        examples.extend(
            results
                .into_iter()
                .flatten()
                .min_by_key(|(block, _)| block.size()),
        );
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

/// Tries a few blocks with every salt. Each attempt that fails gives its block and the problem.
fn try_salts(generated: &Generated<'_>, budget: &Budget<'_>) -> Vec<Option<(TrialBlock, String)>> {
    let probe = generated.probe;
    let blocks = blocks_for_salts(generated);
    let salted = Salt::all().flat_map(|salt| blocks.iter().map(move |block| (*block, salt)));

    budget.map(salted, |(block, salt)| {
        let text = match probe.write(block, salt) {
            Ok(response) => problem(probe, block, &response)?,
            Err(refusal) => format!("for some salts, there is no key: {refusal}"),
        };
        Some((block.clone(), text))
    })
}

/// Why a new key cannot be recovered, if it may encrypt and cannot.
fn problem(probe: &Probe<'_>, block: &TrialBlock, response: &Response) -> Option<String> {
    let written = response.written.as_ref()?;
    if recipe(response)?.weakness().is_some() {
        return None;
    }

    let result = match probe.read(block, written.metadata.as_deref()) {
        Ok(key) if key == written.key => return None,
        // The key depends on a response that a generated block never gets.
        Ok(KeySource::ObservedRequest(_)) => return None,
        Ok(KeySource::Recipe(_)) => "gives a different key".to_owned(),
        Err(refusal) => format!("is refused ({refusal})"),
    };

    let metadata = written.metadata.as_deref().unwrap_or("(none)");
    Some(format!(
        "encrypting fails, because its own metadata {result}: {metadata}"
    ))
}

/// A few blocks that may encode their salts differently: they differ in the fields of their
/// metadata, in the length of a salt, or in a choice between a few values.
pub(crate) fn blocks_for_salts<'a>(generated: &'a Generated<'_>) -> Vec<&'a TrialBlock> {
    let choices: Vec<_> = generated
        .probe
        .attributes
        .iter()
        .filter(|attribute| {
            !attribute.kind.is_hidden() && generated.blocks.values(attribute).len() <= 4
        })
        .collect();

    let mut seen = BTreeSet::new();
    generated
        .blocks
        .working()
        .filter_map(|(trial, response)| {
            let fields = shape(trial.written()?.metadata.as_deref()?, false);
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
