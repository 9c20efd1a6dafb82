//! Checks that the generated values of each attribute can be told apart, and notes what the
//! generated blocks do not cover.

use std::collections::{BTreeSet, HashMap};

use keyhost_policy::descriptor::Attribute;
use keyhost_policy::kind::PluginKind;
use serde_json::{Value, json};

use super::{Generated, Observation, listed};
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::generator::{Refusal, TrialBlock, mentions, unquoted, values};

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    note_gaps(generated);
    let mut findings = unknown_names(generated);

    // A component without the `secrets` grant can tell only whether a secret is set.
    let mut attributes: Vec<_> = generated
        .probe
        .attributes
        .iter()
        .enumerate()
        .filter(|(_, attribute)| !attribute.kind.is_hidden() || !attribute.required)
        .collect();
    let all = attributes.len();
    if all == 0 && findings.is_empty() {
        return not_applicable("no attribute has values to compare");
    }
    attributes.retain(|(_, attribute)| !generated.blocks.unfinished.contains(&attribute.name));

    let mut observations = Vec::new();
    for (index, attribute) in &attributes {
        let values = generated.blocks.values(attribute);
        if !values.contains(&attribute.default) && attribute.default.is_some() {
            let name = &attribute.name;
            generated
                .context
                .note(&format!("no block works with the default of `{name}`"));
        }

        if let Some(finding) = unpaired(generated, attribute, &values) {
            findings.push(finding);
        } else if values.len() > 1 {
            findings.extend(mistaken_choice(generated, *index, attribute));
            observations.extend(same_effect(generated, *index, attribute));
        } else {
            observations.extend(single_value(generated, attribute));
        }
    }

    findings.extend(generated.settle(observations));
    completed(
        findings,
        format!("{} of {all} attributes", attributes.len()),
    )
}

fn note_gaps(generated: &Generated<'_>) {
    let context = generated.context;
    let blocks = generated.blocks;

    if !blocks.unfinished.is_empty() {
        let names = listed(&blocks.unfinished);
        context.note(&format!(
            "not covered: the run is bounded, and left out values of {names}"
        ));
    }
    if blocks.omits_spellings {
        context.note("not covered: the run is bounded, and left out some spellings of values");
    }
    if blocks.omits_pairs {
        context.note("not covered: the run is bounded, and left out some pairs of attributes");
    }

    let reaches_mock = generated.probe.is_network_key_provider() && context.service.has_mock();
    if generated.probe.uses_network() && !reaches_mock {
        context
            .note("not covered: the responses to generated blocks, because those reach no server");
    }
}

fn unknown_names(generated: &Generated<'_>) -> Vec<Finding> {
    let Some(declared) = generated.context.declared() else {
        return Vec::new();
    };

    let mut findings = Vec::new();
    for declaration in Declaration::OF_ATTRIBUTES {
        for name in declared.list(declaration) {
            if generated.probe.descriptor.attribute(name).is_none() {
                let case = format!("`{}` under [declared]", declaration.name());
                findings.push(Finding::new(
                    case,
                    "the name of an attribute",
                    format!("\"{name}\""),
                ));
            }
        }
    }
    findings
}

/// Finds an attribute that a KMS component uses in only one of its two requests.
fn unpaired(
    generated: &Generated<'_>,
    attribute: &Attribute,
    working: &[Option<Value>],
) -> Option<Finding> {
    // A URL stays the same in another case, or with spaces or a slash at its end.
    let texts: BTreeSet<_> = working
        .iter()
        .flatten()
        .map(unquoted)
        .map(|text| text.trim().trim_end_matches('/').to_lowercase())
        .collect();
    if texts.len() > 1 {
        return None;
    }

    let (block, refusal) = generated
        .blocks
        .refusals(attribute)
        .find(|(_, refusal)| matches!(refusal, Refusal::Unpaired(_)))?;

    let name = &attribute.name;
    let actual = format!(
        "the component accepts other values of `{name}`, but keyhost refuses the requests for all of them: {refusal}"
    );
    Some(generated.finding(block, "requests that follow the attribute", actual))
}

fn single_value(generated: &Generated<'_>, attribute: &Attribute) -> Option<Observation> {
    let main = generated.blocks.bases().next()?;
    let name = &attribute.name;

    let mut actual = format!("`{name}` is not tested, because no second value was found");
    if let Some((block, refusal)) = generated.blocks.refusals(attribute).next() {
        let assignment = block.assignment(attribute);
        actual += &format!("; {assignment:.60} is refused: {refusal}");
    }

    Some(Observation {
        declaration: Declaration::SingleValue,
        name: name.clone(),
        finding: generated.finding(&main.block, "a valid case with another value", actual),
    })
}

fn same_effect(
    generated: &Generated<'_>,
    index: usize,
    attribute: &Attribute,
) -> Option<Observation> {
    // A helper chooses among a few answers, so most values have the same effect. Of a network
    // component, only the first request is seen, and a malformed value may prevent even that.
    if generated.probe.kind() == PluginKind::CredentialsHelper || generated.probe.uses_network() {
        return None;
    }

    let family = generated.blocks.widest_family(index)?;
    let mut first_with: HashMap<_, &TrialBlock> = HashMap::new();
    let mut pairs = Vec::new();
    for trial in family
        .iter()
        .filter(|trial| spelling(&trial.block, attribute).is_some())
    {
        let first = *first_with.entry(trial.effect()).or_insert(&trial.block);
        if spelling(first, attribute) != spelling(&trial.block, attribute) {
            pairs.push((first, &trial.block));
        }
    }

    // Only the service knows whether case matters. In a UUID or a host name, it does not.
    let is_up_to_service = |first: &TrialBlock, second: &TrialBlock| {
        let lowercase = |block| Some(spelling(block, attribute)?.to_string().to_lowercase());
        generated.probe.is_kms() && lowercase(first) == lowercase(second)
    };
    let (first, second) = pairs
        .into_iter()
        .min_by_key(|(first, second)| (is_up_to_service(first, second), second.size()))?;

    let one = first.assignment(attribute);
    let other = second.assignment(attribute);
    let actual =
        format!("{other:.80} has the same effect as {one:.80}, so a user's change may do nothing");
    let is_declared = generated
        .context
        .declares(Declaration::SameEffect, &attribute.name);
    if is_up_to_service(first, second) && !is_declared {
        generated.context.note(&actual);
        return None;
    }

    Some(Observation {
        declaration: Declaration::SameEffect,
        name: attribute.name.clone(),
        finding: generated.finding(second, "different effects", actual),
    })
}

/// Finds a choice that is validated regardless of case, and then taken for another choice.
fn mistaken_choice(
    generated: &Generated<'_>,
    index: usize,
    attribute: &Attribute,
) -> Option<Finding> {
    let blocks = generated.blocks;
    let (_, refusal) = blocks
        .refusals(attribute)
        .find(|(block, _)| block.value(attribute).is_some_and(values::is_unknown))?;
    let named = format!("{refusal} {}", attribute.description);

    let family = blocks.widest_family(index)?;
    // The case of a unit, as in `1m`, may matter.
    let choices = family
        .iter()
        .filter_map(|trial| Some((trial, trial.block.value(attribute)?.as_str()?)))
        .filter(|(_, text)| text.starts_with(char::is_alphabetic) && mentions(&named, text));

    choices.clone().find_map(|(trial, text)| {
        let value = values::in_another_case(attribute, &text.into());
        let respelled = blocks.trial(&trial.block.with(attribute, Some(&value)))?;
        let (_, other) = choices.clone().find(|(choice, other)| {
            choice.effect() == respelled.effect()
                && choice.effect() != trial.effect()
                && !other.eq_ignore_ascii_case(text)
        })?;

        Some(generated.finding(
            &respelled.block,
            &format!("the effect of {text:?}, or an error"),
            format!("the effect of {other:?}"),
        ))
    })
}

/// The value of an attribute without a final slash. `None` if it is unset or empty, which commonly
/// stands for some other value.
fn spelling(block: &TrialBlock, attribute: &Attribute) -> Option<Value> {
    let value = match block.value(attribute)? {
        Value::String(text) => text.trim_end_matches('/').into(),
        other => other.clone(),
    };
    (![json!(""), json!([]), json!({})].contains(&value)).then_some(value)
}
