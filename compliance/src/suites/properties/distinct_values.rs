//! `generated/values`: checks that each attribute accepts at least two values, and that different
//! values have different effects. Otherwise, a user's change would silently do nothing.
//!
//! A block's *effect* is its key, request, token or lease. A *family* is a set of working blocks
//! that differ in only one attribute, so comparing their effects compares that attribute's values.
//!
//! An author may declare an attribute in `single_value` or `same_effect`. No declaration excuses
//! the mistakes that [`used_in_one_request`] and [`mistaken_choice`] find.
//!
//! This check also notes what the generated blocks do not cover, and rejects a declaration that
//! names no attribute.

use std::collections::{BTreeSet, HashMap};

use keyhost_policy::descriptor::Attribute;
use keyhost_policy::kind::PluginKind;
use serde_json::{Value, json};

use super::{DeclarableFinding, Generated, list_names};
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::generator::{Refusal, Trial, TrialBlock, mentions, unquoted, values};

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    note_gaps(generated);
    let mut findings = unknown_declared_names(generated);

    // An optional secret has two values: set and unset. A required one is left out, because only a
    // component with the `secrets` grant could tell two apart. `generated/effect` tests it there.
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

    // The search ran out of budget for these attributes, so it may have missed a second value.
    attributes.retain(|(_, attribute)| !generated.blocks.unfinished.contains(&attribute.name));

    let mut declarable = Vec::new();
    for (index, attribute) in &attributes {
        let values = generated.blocks.values(attribute);
        if !values.contains(&attribute.default) && attribute.default.is_some() {
            let name = &attribute.name;
            generated
                .context
                .note(&format!("no block works with the default of `{name}`"));
        }

        // This comes first, so that `single_value` cannot excuse an attribute with that mistake.
        if let Some(finding) = used_in_one_request(generated, attribute, &values) {
            findings.push(finding);
        } else if values.len() > 1 {
            findings.extend(mistaken_choice(generated, *index, attribute));
            declarable.extend(same_effect(generated, *index, attribute));
        } else {
            declarable.push(single_value(generated, attribute));
        }
    }

    findings.extend(generated.apply_declarations(declarable));
    completed(
        findings,
        format!("{} of {all} attributes", attributes.len()),
    )
}

fn note_gaps(generated: &Generated<'_>) {
    let context = generated.context;
    let blocks = generated.blocks;

    if !blocks.unfinished.is_empty() {
        let names = list_names(&blocks.unfinished);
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

    // `generated/changed-block` sends generated blocks to the mock, the user's test server, and it
    // tests only key providers.
    let reaches_mock = generated.probe.is_network_key_provider() && context.service.has_mock();
    if generated.probe.uses_network() && !reaches_mock {
        context
            .note("not covered: the responses to generated blocks, because those reach no server");
    }
}

fn unknown_declared_names(generated: &Generated<'_>) -> Vec<Finding> {
    let declared = generated.context.declared();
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
///
/// If the wrap URL follows `address` but the unwrap URL is hard-coded, the host refuses the pair as
/// `Unpaired` for every address but that one. A merely bad value can be refused like that too. So
/// the component is to blame only if no second value works.
fn used_in_one_request(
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

/// Reports an attribute for which only one value works, with the first refusal of another.
fn single_value(generated: &Generated<'_>, attribute: &Attribute) -> DeclarableFinding {
    let name = &attribute.name;

    let mut actual = format!("`{name}` is not tested, because no second value was found");
    if let Some((block, refusal)) = generated.blocks.refusals(attribute).next() {
        let assignment = block.assignment(attribute);
        actual += &format!("; {assignment:.60} is refused: {refusal}");
    }

    let main = &generated.main.block;
    DeclarableFinding {
        declaration: Declaration::SingleValue,
        name: name.clone(),
        may_lack_case: true,
        finding: generated.finding(main, "a valid case with another value", actual),
    }
}

/// Finds two values of an attribute that have the same effect. `index` is its position in the
/// probe's attributes.
fn same_effect(
    generated: &Generated<'_>,
    index: usize,
    attribute: &Attribute,
) -> Option<DeclarableFinding> {
    // A helper chooses among a few answers, so most values have the same effect. If a component
    // sends its own requests, which a KMS component does not, only the first is seen. Two values
    // may then differ only in a later one.
    if generated.probe.kind() == PluginKind::CredentialsHelper || generated.probe.uses_network() {
        return None;
    }

    // If no family shows an effect, `generated/effect` reports the attribute.
    let family = generated.blocks.largest_family_with_effect(index)?;
    let pairs = pairs_with_same_effect(&family, attribute);

    // A KMS component may send a name in lower case, and only the service knows whether case
    // matters. In a UUID or a host name, it does not. So any other pair is reported first.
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

    if is_up_to_service(first, second) {
        let context = generated.context;
        if !context.declares(Declaration::SameEffect, &attribute.name) {
            context.note(&actual);
        }
        return None;
    }

    Some(DeclarableFinding {
        declaration: Declaration::SameEffect,
        name: attribute.name.clone(),
        may_lack_case: false,
        finding: generated.finding(second, "different effects", actual),
    })
}

/// Pairs each block with the first one that has its effect, if their values differ.
fn pairs_with_same_effect<'a>(
    family: &[&'a Trial],
    attribute: &Attribute,
) -> Vec<(&'a TrialBlock, &'a TrialBlock)> {
    let mut first_with_effect: HashMap<_, &TrialBlock> = HashMap::new();
    let mut pairs = Vec::new();
    for trial in family {
        let value = spelling(&trial.block, attribute);
        if value.is_none() {
            continue;
        }

        let first = *first_with_effect
            .entry(trial.effect())
            .or_insert(&trial.block);
        if spelling(first, attribute) != value {
            pairs.push((first, &trial.block));
        }
    }
    pairs
}

/// Finds a choice that is validated regardless of case, and then taken for another choice. For
/// example, a component accepts `hash = "SHA512"`, but then uses SHA-256.
fn mistaken_choice(
    generated: &Generated<'_>,
    index: usize,
    attribute: &Attribute,
) -> Option<Finding> {
    let blocks = generated.blocks;

    // An attribute that refuses a made-up string has a fixed set of choices. The error, such as
    // "hash must be sha256 or sha512", or the attribute's description names them.
    let (_, refusal) = blocks
        .refusals(attribute)
        .find(|(block, _)| block.value(attribute).is_some_and(values::is_made_up))?;
    let naming_text = format!("{refusal} {}", attribute.description);

    let family = blocks.largest_family_with_effect(index)?;
    // The case of a unit, as in `1m`, may matter.
    let choices = family
        .iter()
        .filter_map(|trial| Some((trial, trial.block.value(attribute)?.as_str()?)))
        .filter(|(_, text)| text.starts_with(char::is_alphabetic) && mentions(&naming_text, text));

    choices.clone().find_map(|(trial, text)| {
        // The search has already run the choice in another case, if its budget allowed.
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
