//! Checks the keys that a provider derives for generated blocks.

use std::collections::BTreeSet;

use keyhost_policy::descriptor::{Attribute, AttributeType};

use super::Generated;
use crate::check::{CheckResult, completed, not_applicable};
use crate::generator::{Block, Budget, KeySource, Probe, Recipe, Response, Salt, Trial};
use crate::mutate::shape;

/// The budgets for one salt with every block, and for every salt with a few blocks.
const BUDGETS: [u64; 2] = [1_500, 300];

/// The maximum number of blocks that are tried with every salt.
const MAXIMUM_SALTED: usize = 5;

const NOT_DERIVED: &str = "the component derives no key without a server";

fn recipe(response: &Response) -> Option<&Recipe> {
    match &response.written.as_ref()?.key {
        KeySource::Recipe(recipe) => Some(recipe),
        KeySource::Request(_) => None,
    }
}

pub(super) fn may_encrypt(generated: &Generated<'_>) -> CheckResult {
    // A cost or length below the minimum is the user's choice, and old data may need it.
    let problem = |response: &Response| {
        let weakness = recipe(response)
            .filter(|it| it.outline().meets_minimums)?
            .weakness()?;
        Some(format!(
            "{weakness}, so keyhost refuses to encrypt with this block"
        ))
    };
    let derived = generated
        .blocks
        .working()
        .filter(|(_, response)| recipe(response).is_some());
    let derived: Vec<_> = derived.collect();
    if derived.is_empty() {
        return not_applicable(NOT_DERIVED);
    }
    for attribute in generated
        .probe
        .attributes
        .iter()
        .filter(|it| !it.kind.is_hidden())
    {
        note_weak_choice(generated, attribute, &derived);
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
    let strong = derived
        .iter()
        .filter(|(trial, _)| trial.written().is_some());
    let strong: Vec<_> = strong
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
        let is_cause = trial
            .block
            .differences(&main.block, &generated.probe.attributes)
            == [attribute];
        Some((trial.block.assignment(attribute), recipe.weakness()?)).filter(|_| is_cause)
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
    let trials = generated
        .blocks
        .working()
        .filter(|(_, response)| recipe(response).is_some());
    let trials: Vec<_> = trials
        .filter(|(trial, _)| trial.written().is_some())
        .collect();
    if trials.is_empty() {
        return not_applicable(NOT_DERIVED);
    }
    let budgets = Budget::new(probe, BUDGETS[0]);
    let results = budgets.map(&trials, |(trial, response)| {
        Some((trial.block.clone(), problem(probe, &trial.block, response)?))
    });
    let count = results.len();
    let failures = results.into_iter().flatten().collect();
    let mut examples = generated.smallest(failures, |block| {
        problem(probe, block, &probe.run(block).ok()?)
    });

    let salting = Budget::new(probe, BUDGETS[1]);
    let blocks = blocks_for_salts(generated);
    let salted = Salt::all().flat_map(|salt| blocks.iter().map(move |block| (*block, salt)));
    let results = salting.map(salted, |(block, salt)| {
        let text = match probe.write(block, salt) {
            Ok(response) => problem(probe, block, &response)?,
            Err(refusal) => format!("for some salts, there is no key: {refusal}"),
        };
        Some((block.clone(), text))
    });
    let salts = results.len();
    if examples.is_empty() {
        examples.extend(
            results
                .into_iter()
                .flatten()
                .min_by_key(|(block, _)| block.size()),
        );
    }
    for (budget, items) in [(budgets, "blocks"), (salting, "salts")] {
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

/// Why a new key cannot be recovered, if it may encrypt and cannot.
fn problem(probe: &Probe<'_>, block: &Block, response: &Response) -> Option<String> {
    let written = response.written.as_ref()?;
    if recipe(response)?.weakness().is_some() {
        return None;
    }
    let result = match probe.read(block, written.metadata.as_deref()) {
        Ok(key) if key == written.key => return None,
        // The key depends on a response that a generated block never gets.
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
/// metadata, in the length of a salt, or in a choice between a few values.
pub(crate) fn blocks_for_salts<'a>(generated: &'a Generated<'_>) -> Vec<&'a Block> {
    let choices = generated.probe.attributes.iter();
    let choices =
        choices.filter(|it| !it.kind.is_hidden() && generated.blocks.values(it).len() <= 4);
    let choices: Vec<_> = choices.collect();
    let mut seen = BTreeSet::new();
    let kinds = generated.blocks.working().filter_map(|(trial, response)| {
        let fields = shape(trial.written()?.metadata.as_deref()?, false);
        let derivations = recipe(response)?.outline().derivations.iter();
        // The remainder decides the padding in base64.
        let salts: Vec<_> = derivations.map(|kdf| kdf.salt.len() % 3).collect();
        let choices: Vec<_> = choices
            .iter()
            .map(|it| trial.block.assignment(it))
            .collect();
        seen.insert((fields, salts, choices))
            .then_some(&trial.block)
    });
    kinds.take(MAXIMUM_SALTED).collect()
}
