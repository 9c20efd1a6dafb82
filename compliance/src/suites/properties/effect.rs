//! Checks that no attribute is ignored.

use keyhost_policy::descriptor::Attribute;
use keyhost_policy::kind::PluginKind;

use super::changed_block::changes_of_blocks;
use super::{Generated, Observation, alternative};
use crate::case::{Answer, Declaration};
use crate::check::{CheckResult, completed_cases};
use crate::context::Context;
use crate::generator::{Block, Budget, Refusal, Trial, unquoted};
use crate::mutate::Mutator;
use crate::service::Variation;
use crate::subject::Kind;
use crate::suites::examples;

/// The budget for finding attributes that only allow or forbid other values or metadata.
const BUDGET: u64 = 1_000;

/// How many blocks, and how many variants of the metadata, are tried for one such attribute.
const SAMPLES: usize = 100;

/// Words with which a description tells users that an attribute may do nothing.
const DISCLAIMERS: [&str; 6] = [
    "deprecated",
    "ignored",
    "no effect",
    "not used",
    "reserved",
    "unused",
];

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    let Generated {
        context,
        probe,
        blocks,
    } = generated;
    let attributes = probe.attributes.iter().enumerate();
    // `generated/may-encrypt` covers the secrets that the component cannot read.
    let attributes = attributes.filter(|(_, it)| !it.kind.is_hidden() || probe.sees_secrets());
    let tested: Vec<_> = attributes
        .filter(|(index, _)| blocks.families(*index).next().is_some())
        .collect();
    // Generated blocks get no response, and only a few hosts. An example has neither limit.
    let is_limited = probe.kind() == PluginKind::CredentialsHelper
        || probe.kind() == PluginKind::EphemeralResource && probe.uses_network();
    let idle = tested.iter().filter(|(index, attribute)| {
        !blocks.has_effect(*index)
            && !context.declares(Declaration::NoEffect, &attribute.name)
            && !changes_of_blocks(generated).affects_reading(&attribute.name)
    });
    let proofs = Budget::new(probe, BUDGET);
    let idle: Vec<_> = idle
        .filter(|(_, attribute)| !(is_limited && examples::show_effect(context, &attribute.name)))
        .filter(|(_, it)| !is_proved_by_case(generated, &proofs, it))
        .filter(|(_, it)| is_sent_later(context, it) != Some(true))
        .collect();
    let budget = Budget::new(probe, BUDGET);
    let mut findings = Vec::new();
    let mut observations = Vec::new();
    for (position, (index, attribute)) in idle.iter().enumerate() {
        let Some(family) = blocks.families(*index).next() else {
            continue;
        };
        let name = &attribute.name;
        let block = &family[1].block;
        let expected = if is_limited {
            "an [[example]] that shows the effect of another value"
        } else {
            "another key, request, token or lease for another value"
        };
        if blocks.unfinished.contains(name) {
            context.note(&format!(
                "`{name}` had no effect in the blocks that the bounded run covered"
            ));
        } else if let Some(doubt) = doubt(
            generated,
            &budget.share(idle.len() - position),
            *index,
            attribute,
        ) {
            observations.push(Observation {
                declaration: Declaration::NoEffect,
                name: name.clone(),
                finding: generated.finding(block, expected, format!("`{name}` {doubt}")),
            });
        } else {
            let actual = format!(
                "`{name}` is accepted and then ignored, so a user who sets it gets nothing"
            );
            let offer = context
                .declared()
                .map(|_| alternative(Declaration::NoEffect, name));
            let expected = format!("{expected}{}", offer.unwrap_or_default());
            findings.push(generated.finding(block, &expected, actual));
        }
    }
    findings.extend(generated.settle(observations));
    completed_cases(findings, tested.len(), "attributes")
}

/// Whether the main block's value reaches the mock after the first request, such as a login.
/// Generated blocks never get that far.
fn is_sent_later(context: &Context<'_>, attribute: &Attribute) -> Option<bool> {
    let subject = context.subject;
    let settings = &context.main_block().ok()?;
    let value = unquoted(settings.attributes.get(&attribute.name)?);
    let call = || match subject.kind() {
        _ if !context.uses_network() => None,
        Kind::KeyProvider => subject.decide(settings, None).ok().map(drop),
        Kind::EphemeralResource => subject
            .ephemeral(settings, false)
            .ok()?
            .open()
            .ok()
            .map(drop),
        Kind::CredentialsHelper => {
            let mut hosts = context.helper_case().ok()?.0.answers.iter();
            let (host, _) = hosts.find(|it| *it.1 == Answer::Fetched)?;
            subject.answer(settings, host).ok().map(drop)
        }
    };
    let has_value = |request: &String| {
        request.match_indices(&value).any(|(at, _)| {
            !request[..at].ends_with(char::is_alphanumeric)
                && !request[at + value.len()..].starts_with(char::is_alphanumeric)
        })
    };
    let (_, traffic) = context.service.watch(Variation::None, call);
    Some(traffic.sent.iter().skip(1).any(has_value))
}

/// Whether a metadata case passes, and would fail with another accepted value of the attribute.
fn is_proved_by_case(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    attribute: &Attribute,
) -> bool {
    let Generated {
        context,
        probe,
        blocks,
    } = generated;
    let values = blocks.values(attribute);
    let cases = context.cases().into_iter().flat_map(|it| &it.metadata);
    cases
        .filter(|case| case.metadata.is_some())
        .take(SAMPLES)
        .any(|case| {
            let Ok(settings) = context.settings(&case.attributes) else {
                return false;
            };
            let is_read = |block: Block| {
                probe.check(&block).ok()?;
                Some(probe.read(&block, case.metadata.as_deref()).is_ok())
            };
            let block = Block::of(&settings, probe.descriptor);
            let others = values.iter().map(|it| block.with(attribute, it.as_ref()));
            budget.map([block.clone()], is_read) == [Some(case.valid)]
                && budget.map(others, is_read).contains(&Some(!case.valid))
        })
}

/// Why an attribute without a visible effect may still be correct. `None` if it is simply ignored.
fn doubt(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    index: usize,
    attribute: &Attribute,
) -> Option<&'static str> {
    let Generated { probe, blocks, .. } = generated;
    let changes_remarks = blocks.families(index).any(|family| {
        let remarks = family
            .iter()
            .flat_map(|trial| &trial.result)
            .map(|it| it.remarks);
        remarks.clone().min() != remarks.max()
    });
    let description = attribute.description.to_lowercase();
    let mut others = probe.attributes.iter().filter(|it| !it.kind.is_hidden());
    Some(if probe.uses_network() {
        "has no effect on the requests that the component sends before its first response"
    } else if changes_remarks {
        "changes only the metadata or a message, not the key, request, token or lease"
    } else if DISCLAIMERS.iter().any(|word| description.contains(word)) {
        "has no effect, as its description says"
    } else if changes_validation(generated, budget, attribute) {
        "changes only which values of other attributes are accepted"
    } else if changes_reading(generated, budget, index) {
        "changes only which stored metadata is accepted"
    } else if probe.sees_secrets() {
        "has no effect on the key, request, token or lease for the test secrets"
    } else if probe.kind() == PluginKind::CredentialsHelper {
        "has no effect for the hosts in the case file"
    } else if others.any(|other| blocks.values(other).len() < 2) || budget.was_exceeded() {
        "has no effect in the blocks that were found"
    } else {
        return None;
    })
}

/// Whether changing between two valid values makes some block valid or invalid.
fn changes_validation(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    attribute: &Attribute,
) -> bool {
    let Generated { probe, blocks, .. } = generated;
    let is_rejected = |refusal: Option<&Refusal>| refusal.is_some_and(Refusal::is_rejection);
    let valid = blocks.values(attribute);
    let Some(main) = blocks
        .bases()
        .next()
        .map(|main| main.block.value(attribute).cloned())
    else {
        return false;
    };
    let mut others: Vec<_> = valid.into_iter().filter(|value| *value != main).collect();
    others.sort_by_cached_key(|value| value.as_ref().and_then(|value| value.as_i64()));
    let trials = blocks.without_respelled().iter();
    let trials = trials.filter(|trial| trial.block.value(attribute) == main.as_ref());
    let mut extremes = Vec::from_iter(others.first().into_iter().chain(others.last()));
    extremes.dedup();
    let changed = trials.flat_map(|trial| extremes.iter().map(move |value| (trial, *value)));
    // A sample, so that an attribute that is simply ignored does not spend the whole budget.
    let changed: Vec<_> = changed.collect();
    let step = changed.len().div_ceil(SAMPLES).max(1) | 1;
    let flips = budget.map(changed.into_iter().step_by(step), |(trial, value)| {
        let checked = probe.check(&trial.block.with(attribute, value.as_ref()));
        is_rejected(checked.as_ref().err()) != is_rejected(trial.result.as_ref().err())
    });
    flips.contains(&true)
}

/// Whether two values of the attribute give different results for some unusual metadata.
fn changes_reading(generated: &Generated<'_>, budget: &Budget<'_>, index: usize) -> bool {
    let Generated {
        context,
        probe,
        blocks,
    } = generated;
    let Some(family) = blocks.families(index).next() else {
        return false;
    };
    let Some(own) = family[0].written().and_then(|it| it.metadata.as_deref()) else {
        return false;
    };
    let cases = context
        .cases()
        .into_iter()
        .flat_map(|cases| &cases.metadata);
    let cases = cases
        .filter_map(|case| case.metadata.clone())
        .take(SAMPLES / 2);
    let mutated = Mutator::new(probe.seed, own).inputs(0).take(3 * SAMPLES);
    let unknown = own.replacen('{', r#"{"unknown":1,"#, 1);
    let inputs = cases.chain([unknown]).chain(mutated.step_by(3));
    let differ = budget.map(inputs, |metadata| {
        let read = |trial: &Trial| probe.read(&trial.block, Some(&metadata)).ok();
        read(family[0]) != read(family[1])
    });
    differ.contains(&true)
}
