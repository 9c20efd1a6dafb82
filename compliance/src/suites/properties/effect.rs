//! Checks that no attribute is ignored.

use std::sync::atomic::Ordering;

use keyhost_policy::descriptor::Attribute;
use keyhost_policy::kind::PluginKind;

use super::changed_block::changes_of_blocks;
use super::{Generated, Observation, alternative};
use crate::case::{Answer, Declaration};
use crate::check::{CheckResult, completed_cases};
use crate::context::Context;
use crate::generator::{Budget, Probe, Refusal, Trial, TrialBlock, unquoted};
use crate::leak::{MINIMUM_LENGTH, contains_whole};
use crate::mutate::Mutator;
use crate::service::Variation;
use crate::subject::{Kind, Settings};
use crate::suites::examples::{self, Effect};
use crate::suites::variations::ExampleSecret;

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

    // `generated/may-encrypt` covers the secrets that the component cannot read.
    let tested: Vec<_> = probe
        .attributes
        .iter()
        .enumerate()
        .filter(|(_, attribute)| !attribute.kind.is_hidden() || probe.sees_secrets())
        .filter(|(index, _)| blocks.families(*index).next().is_some())
        .collect();
    let idle = without_effect(generated, &tested);
    let expected = if needs_examples(probe) {
        "an [[example]] that shows the effect of another value"
    } else {
        "another key, request, token or lease for another value"
    };

    let budget = Budget::new(probe, BUDGET);
    let mut findings = Vec::new();
    let mut observations = Vec::new();
    for (position, (index, attribute)) in idle.iter().enumerate() {
        let Some(family) = blocks.families(*index).next() else {
            continue;
        };

        let name = &attribute.name;
        let block = &family[1].block;
        if blocks.unfinished.contains(name) {
            context.note(&format!(
                "`{name}` had no effect in the blocks that the bounded run covered"
            ));
            continue;
        }

        // The effect may need a secret or a response that the mock does not have.
        if probe.is_network_key_provider() {
            context.note(&format!("not covered: the effect of `{name}`, because no other value was seen to change the key or the first request"));
            continue;
        }

        if needs_examples(probe) && examples::effect(context, name) == Effect::Unknown {
            let expected = "an [[example]] that passes; see `examples/results`";
            let actual = format!("an example with `{name}` that fails");
            findings.push(generated.finding(block, expected, actual));
            continue;
        }

        let share = budget.share(idle.len() - position);
        let doubt = doubt(generated, &share, *index, attribute);
        // The suite sees every request of a KMS, so there no other case could show an effect.
        if attribute.required && (doubt.is_none() || probe.is_kms()) {
            context
                .recorded
                .ignores_required_attribute
                .store(true, Ordering::Relaxed);
        }

        if let Some(doubt) = doubt {
            observations.push(Observation {
                declaration: Declaration::NoEffect,
                name: name.clone(),
                finding: generated.finding(block, expected, format!("`{name}` {doubt}")),
            });
        } else {
            let actual = format!(
                "`{name}` is accepted and then ignored, so a user who sets it gets nothing"
            );
            let mut expected = expected.to_owned();
            if context.declared().is_some() {
                expected += &alternative(Declaration::NoEffect, name);
            }
            findings.push(generated.finding(block, &expected, actual));
        }
    }

    findings.extend(generated.settle(observations));
    completed_cases(findings, tested.len(), "attributes")
}

/// Generated blocks get no response, and only a few hosts. An example has neither limit.
fn needs_examples(probe: &Probe<'_>) -> bool {
    probe.kind() == PluginKind::CredentialsHelper
        || probe.kind() == PluginKind::EphemeralResource && probe.uses_network()
}

/// The attributes, with their indices, for which nothing shows an effect or declares its absence.
fn without_effect<'a>(
    generated: &Generated<'_>,
    tested: &[(usize, &'a Attribute)],
) -> Vec<(usize, &'a Attribute)> {
    let context = generated.context;

    let mut idle = tested.to_vec();
    idle.retain(|(index, attribute)| {
        let name = &attribute.name;
        let is_explained = generated.blocks.has_effect(*index)
            || context.declares(Declaration::NoEffect, name)
            || changes_of_blocks(generated).affects_reading(name)
            || changes_of_blocks(generated)
                .effective_with_mock
                .contains(name)
            || needs_examples(generated.probe) && examples::effect(context, name) == Effect::Shown;
        !is_explained
    });

    // This budget starts only now, so that `changes_of_blocks` does not spend it.
    let proofs = Budget::new(generated.probe, BUDGET);
    idle.retain(|(_, attribute)| {
        let is_proved = is_proved_by_case(generated, &proofs, attribute)
            || ExampleSecret::all(context, &attribute.name).any(|secret| secret.is_sent())
            || is_sent_later(context, attribute);
        !is_proved
    });
    idle
}

/// Whether the main block's value reaches the mock after the first request, such as a login.
/// Offline blocks never get that far.
fn is_sent_later(context: &Context<'_>, attribute: &Attribute) -> bool {
    if !context.uses_network() {
        return false;
    }
    let Ok(settings) = context.main_block() else {
        return false;
    };
    let value = settings.attributes.get(&attribute.name).map(unquoted);
    let secret = settings
        .secrets
        .iter()
        .find(|(name, secret)| *name == attribute.name && secret.len() >= MINIMUM_LENGTH);
    if value.is_none() && secret.is_none() {
        return false;
    }

    let ((), traffic) = context
        .service
        .watch(Variation::None, || send_requests(context, &settings));
    traffic.sent.iter().skip(1).any(|request| {
        value
            .as_ref()
            .is_some_and(|value| contains_word(request, value))
            || secret.is_some_and(|(_, secret)| contains_whole(request, secret))
    })
}

/// Makes the component contact its service. Other checks report whether the call succeeds.
fn send_requests(context: &Context<'_>, settings: &Settings) {
    let subject = context.subject;
    match subject.kind() {
        Kind::KeyProvider => {
            let _ = subject.decide(settings, None);
        }
        Kind::EphemeralResource => {
            if let Ok(resource) = subject.ephemeral(settings, false) {
                let _ = resource.open();
            }
        }
        Kind::CredentialsHelper => {
            if let Ok((case, _)) = context.helper_case()
                && let Some((host, _)) = case
                    .answers
                    .iter()
                    .find(|(_, answer)| **answer == Answer::Fetched)
            {
                let _ = subject.answer(settings, host);
            }
        }
    }
}

fn contains_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    })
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

    context
        .cases()
        .into_iter()
        .flat_map(|cases| &cases.metadata)
        .filter(|case| case.metadata.is_some())
        .take(SAMPLES)
        .any(|case| {
            let Ok(settings) = context.settings(&case.attributes) else {
                return false;
            };

            let is_read = |block: TrialBlock| {
                probe.check(&block).ok()?;
                Some(probe.read(&block, case.metadata.as_deref()).is_ok())
            };
            let block = TrialBlock::of(&settings, probe.descriptor);
            let others = values
                .iter()
                .map(|value| block.with(attribute, value.as_ref()));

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
            .map(|response| response.remarks);
        remarks.clone().min() != remarks.max()
    });
    let description = attribute.description.to_lowercase();
    let mut others = probe
        .attributes
        .iter()
        .filter(|other| !other.kind.is_hidden());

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
    let Some(main) = blocks.bases().next() else {
        return false;
    };
    let main = main.block.value(attribute).cloned();

    let mut others: Vec<_> = valid.into_iter().filter(|value| *value != main).collect();
    others.sort_by_cached_key(|value| value.as_ref().and_then(|value| value.as_i64()));
    let trials = blocks
        .without_respelled()
        .iter()
        .filter(|trial| trial.block.value(attribute) == main.as_ref());
    let mut extremes: Vec<_> = others.first().into_iter().chain(others.last()).collect();
    extremes.dedup();

    // A sample, so that an attribute that is simply ignored does not spend the whole budget.
    let changed: Vec<_> = trials
        .flat_map(|trial| extremes.iter().map(move |value| (trial, *value)))
        .collect();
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
    let Some(own) = family[0]
        .written()
        .and_then(|written| written.metadata.as_deref())
    else {
        return false;
    };

    let cases = context
        .cases()
        .into_iter()
        .flat_map(|cases| &cases.metadata)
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
