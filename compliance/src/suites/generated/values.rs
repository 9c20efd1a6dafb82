//! Checks that the generated values of each attribute can be told apart, and notes what the
//! generated blocks do not cover.

use std::collections::HashMap;

use keyhost_policy::descriptor::Attribute;
use keyhost_policy::kind::PluginKind;
use serde_json::{Value, json};

use super::{Generated, Observation};
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::generated::{Block, Trial};

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    note_gaps(generated);
    let mut findings = unknown_names(generated);
    let attributes = generated.probe.attributes.iter().enumerate();
    // A component without the `secrets` grant can tell only whether a secret is set.
    let attributes = attributes.filter(|(_, it)| !it.kind.is_hidden() || !it.required);
    let attributes = attributes.filter(|(_, it)| !generated.blocks.unfinished.contains(&it.name));
    let attributes: Vec<_> = attributes.collect();
    if attributes.is_empty() && findings.is_empty() {
        return not_applicable("no attribute has values to compare");
    }
    let observations = attributes.iter().filter_map(|(index, attribute)| {
        single_value(generated, attribute).or_else(|| same_effect(generated, *index, attribute))
    });
    findings.extend(generated.settle(observations.collect()));
    completed(findings, format!("{} attributes", attributes.len()))
}

fn note_gaps(generated: &Generated<'_>) {
    let (context, blocks) = (generated.context, generated.blocks);
    if !blocks.unfinished.is_empty() {
        let names = Vec::from_iter(blocks.unfinished.iter().map(String::as_str));
        let (count, names) = (names.len(), names.join(", "));
        context.note(&format!(
            "not covered: the run is bounded, and left out values of {count} attributes: {names}"
        ));
    }
    if blocks.omits_pairs {
        context.note("not covered: the run is bounded, and left out some pairs of attributes");
    }
    if generated.probe.uses_network() {
        context.note("not covered: what the component does with a response, because generated blocks reach no server");
    }
}

fn unknown_names(generated: &Generated<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for declaration in Declaration::OF_ATTRIBUTES {
        let names = generated
            .context
            .declared()
            .into_iter()
            .flat_map(|it| it.list(declaration));
        let unknown = names.filter(|name| generated.probe.descriptor.attribute(name).is_none());
        findings.extend(unknown.map(|name| {
            let case = format!("`{}` under [declared]", declaration.name());
            Finding::new(case, "the name of an attribute", format!("\"{name}\""))
        }));
    }
    findings
}

fn single_value(generated: &Generated<'_>, attribute: &Attribute) -> Option<Observation> {
    let (main, name) = (generated.blocks.bases().next()?, &attribute.name);
    (generated.blocks.values(attribute).len() < 2).then(|| Observation {
        declaration: Declaration::SingleValue,
        name: name.clone(),
        finding: generated.finding(
            &main.block,
            "a valid case with another value",
            format!("no second value of `{name}` was found, so the attribute is not tested"),
        ),
    })
}

fn same_effect(
    generated: &Generated<'_>,
    index: usize,
    attribute: &Attribute,
) -> Option<Observation> {
    // A helper chooses among a few answers, so most values have the same effect.
    if generated.probe.kind() == PluginKind::CredentialsHelper && !generated.probe.uses_network() {
        return None;
    }
    // Only the largest family has every value. In another, a second attribute may override them.
    let families = generated.blocks.families(index).filter(|family| {
        let mut effects = family.iter().map(|trial| effect(trial));
        effects.any(|other| other != effect(family[0]))
    });
    let family = families.max_by_key(Vec::len)?;
    let mut first_with: HashMap<_, &Block> = HashMap::new();
    let mut pairs = Vec::new();
    for trial in family
        .iter()
        .filter(|trial| spelling(&trial.block, attribute).is_some())
    {
        let first = *first_with.entry(effect(trial)).or_insert(&trial.block);
        if spelling(first, attribute) != spelling(&trial.block, attribute) {
            pairs.push((first, &trial.block));
        }
    }
    let (first, second) = pairs.into_iter().min_by_key(|(_, block)| block.size())?;
    let [one, other] = [first, second].map(|block| block.assignment(attribute));
    Some(Observation {
        declaration: Declaration::SameEffect,
        name: attribute.name.clone(),
        finding: generated.finding(
            second,
            "different effects",
            format!(
                "{other:.80} has the same effect as {one:.80}, so a user's change may do nothing"
            ),
        ),
    })
}

fn effect(trial: &Trial) -> Option<[u8; 32]> {
    Some(*trial.result.as_ref().ok()?.effect.as_bytes())
}

/// The value of an attribute without a final slash. `None` if it is unset or empty, which commonly
/// stands for some other value.
fn spelling(block: &Block, attribute: &Attribute) -> Option<Value> {
    let value = match block.value(attribute)? {
        Value::String(text) => text.trim_end_matches('/').into(),
        other => other.clone(),
    };
    (![json!(""), json!([]), json!({})].contains(&value)).then_some(value)
}
