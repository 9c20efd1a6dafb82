//! `generated/effect`: checks that no attribute is ignored, because a user who sets one would get
//! nothing. An attribute has an *effect* if it changes a key, request, token or lease.
//!
//! The usual evidence is a *family*: working blocks that differ only in that attribute. But those
//! run offline, with few hosts and no stored metadata, so they can miss an effect. The check has
//! two steps:
//!
//! 1. [`without_effect`] drops each attribute whose effect is shown in any way, or that the case
//!    file declares in `no_effect`.
//! 2. [`check`] fails the rest, unless the search was unfinished. [`doubt`] seeks a reason why the
//!    component may still be correct, which tells the author what to add.

use keyhost_policy::descriptor::Attribute;
use keyhost_policy::kind::PluginKind;

use super::changed_block::changes_of_blocks;
use super::{DeclarableFinding, Generated};
use crate::case::{Answer, Declaration};
use crate::check::{CheckResult, completed_cases};
use crate::context::Context;
use crate::generator::{Budget, Probe, Refusal, Trial, TrialBlock, unquoted};
use crate::leak::{MINIMUM_LENGTH, contains_whole, contains_word};
use crate::mutate::Mutator;
use crate::recording::{Observed, Recording};
use crate::service::Variation;
use crate::subject::Settings;
use crate::suites::examples::{self, Effect};
use crate::suites::variations::ExampleSecret;

/// The budget for each of the two steps, in cheap calls of the component.
const BUDGET: u64 = 1_000;

/// How many blocks, and how many variants of the metadata, are tried for one attribute.
const SAMPLES: usize = 100;

/// How many families, and how many blocks of each, are replayed for one attribute.
const REPLAYS: usize = 6;

/// Only every so many of the metadata's mutations are tried, so that they reach more fields.
const MUTATION_STEP: usize = 3;

/// Words with which a description tells users that an attribute may do nothing.
const DISCLAIMERS: [&str; 6] = [
    "deprecated",
    "ignored",
    "no effect",
    "not used",
    "reserved",
    "unused",
];

/// An attribute for which at least two values work.
#[derive(Clone, Copy)]
struct VariedAttribute<'a> {
    /// The position in [`Probe::attributes`].
    index: usize,
    attribute: &'a Attribute,
    /// Two working blocks that differ only in this attribute.
    original: &'a Trial,
    changed: &'a Trial,
}

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    let Generated { context, probe, .. } = generated;
    let tested = varied_attributes(generated);
    let idle = without_effect(generated, &tested);
    let expected = if needs_examples(probe) {
        "an [[example]] that shows the effect of another value"
    } else {
        "another key, request, token or lease for another value"
    };

    let budget = Budget::new(probe, BUDGET);
    let mut findings = Vec::new();
    let mut declarable = Vec::new();
    for (position, varied) in idle.iter().enumerate() {
        let name = &varied.attribute.name;
        let block = &varied.changed.block;
        if generated.blocks.unfinished.contains(name) {
            context.note(&format!(
                "`{name}` had no effect in the blocks that the bounded run covered"
            ));
            continue;
        }

        if probe.is_network_key_provider() && changes_replay(generated, varied).is_none() {
            context.note(&format!(
                "not covered: the effect of `{name}`, because no call to the service could be repeated"
            ));
            continue;
        }

        // An example sets the attribute but fails, and may show the effect once it is corrected.
        if needs_examples(probe) && examples::effect(context, name) == Effect::Unknown {
            let expected = "an [[example]] that passes; see `examples/results`";
            let actual = format!("an example with `{name}` that fails");
            findings.push(generated.finding(block, expected, actual));
            continue;
        }

        let share = budget.share(idle.len() - position);
        let reason = doubt(generated, &share, varied)
            .unwrap_or("is accepted and then ignored, so a user who sets it gets nothing");
        declarable.push(DeclarableFinding {
            declaration: Declaration::NoEffect,
            name: name.clone(),
            may_lack_case: needs_examples(probe),
            finding: generated.finding(block, expected, format!("`{name}` {reason}")),
        });
    }

    findings.extend(generated.apply_declarations(declarable));
    completed_cases(findings, tested.len(), "attributes")
}

/// The attributes to test. `generated/values` reports one that has no second value.
fn varied_attributes<'a>(generated: &Generated<'a>) -> Vec<VariedAttribute<'a>> {
    let probe = generated.probe;
    let mut varied = Vec::new();
    for (index, attribute) in probe.attributes.iter().enumerate() {
        // `generated/may-encrypt` covers the secrets that the component cannot read.
        if attribute.kind.is_hidden() && !probe.sees_secrets() {
            continue;
        }

        // A family always has at least two blocks.
        if let Some(family) = generated.blocks.families(index).next() {
            varied.push(VariedAttribute {
                index,
                attribute,
                original: family[0],
                changed: family[1],
            });
        }
    }
    varied
}

/// Whether an effect may show only in an `[[example]]` of the case file. Generated blocks get no
/// response, and only a few hosts. An example has neither limit.
fn needs_examples(probe: &Probe<'_>) -> bool {
    probe.kind() == PluginKind::CredentialsHelper
        || probe.kind() == PluginKind::EphemeralResource && probe.uses_network()
}

/// The attributes for which nothing shows an effect or declares its absence.
fn without_effect<'a>(
    generated: &Generated<'_>,
    tested: &[VariedAttribute<'a>],
) -> Vec<VariedAttribute<'a>> {
    let mut idle = tested.to_vec();
    idle.retain(|varied| !is_shown_or_declared(generated, varied));

    // A budget counts all calls of the probe from its creation on. So this one is created after
    // `is_shown_or_declared`, which may run the edits of `generated/changed-block`.
    let context = generated.context;
    let proofs = Budget::new(generated.probe, BUDGET);
    idle.retain(|varied| {
        let attribute = varied.attribute;
        let is_proved = is_proved_by_case(generated, &proofs, attribute)
            || ExampleSecret::all(context, &attribute.name).any(|secret| secret.affects_requests())
            || is_in_later_request(context, attribute)
            || changes_replay(generated, varied) == Some(true);
        !is_proved
    });
    idle
}

fn is_shown_or_declared(generated: &Generated<'_>, varied: &VariedAttribute<'_>) -> bool {
    let context = generated.context;
    let name = &varied.attribute.name;
    if generated.blocks.has_effect(varied.index) || context.declares(Declaration::NoEffect, name) {
        return true;
    }

    // `generated/changed-block` may have seen an edit give another key or request for stored data,
    // or change a new key once the mock has responded. Even a harmful effect is an effect.
    let changes = changes_of_blocks(generated);
    if changes.has_reading_problem(name) || changes.effective_with_mock.contains(name) {
        return true;
    }

    needs_examples(generated.probe) && examples::effect(context, name) == Effect::Shown
}

/// Whether another value changes what a key provider does, if everything else is as in a
/// [`Recording`]. That shows the requests after a login, and how an envelope protects its key.
/// `None` if no call could be repeated.
fn changes_replay(generated: &Generated<'_>, varied: &VariedAttribute<'_>) -> Option<bool> {
    let Generated { context, probe, .. } = generated;
    let is_opaque = probe.uses_network() || probe.sees_secrets();
    if probe.kind() != PluginKind::KeyProvider || probe.is_kms() || !is_opaque {
        return None;
    }

    let mut has_effect = None;
    for family in generated.blocks.families(varied.index).take(REPLAYS) {
        let mut blocks = family
            .iter()
            .flat_map(|trial| trial.block.settings(probe.descriptor));
        let Some(original) = blocks.next() else {
            continue;
        };
        let others: Vec<_> = blocks.take(REPLAYS).collect();

        for recording in Recording::of_round_trip(context, &original) {
            let usual = recording.replay(context);
            if usual.key.is_err()
                || shows_effect(varied.attribute, &usual, &recording.replay(context))
            {
                continue;
            }

            for settings in context.until_timeout(&others) {
                let changed = recording.with_settings(settings).replay(context);
                if shows_effect(varied.attribute, &usual, &changed) {
                    return Some(true);
                }
            }
            has_effect = Some(false);
        }
    }
    has_effect
}

fn shows_effect(attribute: &Attribute, usual: &Observed, changed: &Observed) -> bool {
    if changed.other_requests(usual).next().is_some() {
        return true;
    }
    if changed.key.is_err() {
        return false;
    }

    // An envelope's data key is random, so its other attributes change only how that key is wrapped.
    let changes_wrapping = if attribute.kind.is_hidden() {
        changed.metadata() != usual.metadata()
    } else {
        changed.secrets != usual.secrets
    };
    changes_wrapping
        || changed.has_other_key(usual)
        || changed.requests.len() != usual.requests.len()
}

/// Whether the value in the main block of a helper or lease is in any request but the first, which
/// may be a login. Offline blocks never get that far.
fn is_in_later_request(context: &Context<'_>, attribute: &Attribute) -> bool {
    if !context.uses_network() || context.subject.kind() == PluginKind::KeyProvider {
        return false;
    }
    let Ok(settings) = context.main_block() else {
        return false;
    };
    let value = settings.attributes.get(&attribute.name).map(unquoted);
    // A short secret could match by chance. A plain value counts at any length, but only as a word.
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
        PluginKind::KeyProvider => {}
        PluginKind::EphemeralResource => {
            let is_seeded = false;
            if let Ok(resource) = subject.ephemeral(settings, is_seeded) {
                let _ = resource.open();
            }
        }
        PluginKind::CredentialsHelper => {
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

/// Whether a `[[metadata]]` case passes, and would fail with another accepted value of the
/// attribute. That proves the purpose of an attribute that only limits which metadata is read.
fn is_proved_by_case(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    attribute: &Attribute,
) -> bool {
    let Generated {
        context,
        probe,
        blocks,
        ..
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
/// The author sees the first reason that applies. If `budget` runs out, the searches are
/// incomplete, which is itself the last reason.
fn doubt(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    varied: &VariedAttribute<'_>,
) -> Option<&'static str> {
    let probe = generated.probe;
    let description = varied.attribute.description.to_lowercase();

    Some(if probe.is_network_key_provider() {
        "changes no request and no key"
    } else if probe.uses_network() {
        "has no effect on the requests that the component sends before its first response"
    } else if changes_remarks(generated, varied) {
        "changes only the metadata or a message, not the key, request, token or lease"
    } else if DISCLAIMERS.iter().any(|word| description.contains(word)) {
        "has no effect, as its description says"
    } else if changes_validation(generated, budget, varied.attribute) {
        "changes only which values of other attributes are accepted"
    } else if changes_reading(generated, budget, varied) {
        "changes only which stored metadata is accepted"
    } else if probe.sees_secrets() {
        // Such a component may use any attribute only for certain values of a secret.
        "has no effect on the key, request, token or lease for the test secrets"
    } else if probe.kind() == PluginKind::CredentialsHelper {
        "has no effect for the hosts in the case file"
    } else if has_unvaried_attribute(generated) || budget.was_exceeded() {
        "has no effect in the blocks that were found"
    } else {
        return None;
    })
}

/// Whether two blocks that differ only in the attribute have other metadata, logs or errors.
fn changes_remarks(generated: &Generated<'_>, varied: &VariedAttribute<'_>) -> bool {
    generated.blocks.families(varied.index).any(|family| {
        let mut remarks = family
            .iter()
            .flat_map(|trial| &trial.result)
            .map(|response| response.remarks);
        let first = remarks.next();
        remarks.any(|other| Some(other) != first)
    })
}

/// Whether the search found only one value for some attribute. That may be a mode, and the effect
/// of another attribute may need a mode that was not found.
fn has_unvaried_attribute(generated: &Generated<'_>) -> bool {
    generated
        .probe
        .attributes
        .iter()
        .filter(|attribute| !attribute.kind.is_hidden())
        .any(|attribute| generated.blocks.values(attribute).len() < 2)
}

/// Whether changing between two valid values makes some block valid or invalid, as an attribute
/// does that only limits another.
fn changes_validation(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    attribute: &Attribute,
) -> bool {
    let Generated { probe, blocks, .. } = generated;
    let usual = generated.main.block.value(attribute);

    // The extremes of a number are its smallest and its largest other value, and being unset counts
    // as the smallest. Other types keep the order in which their values were found.
    let mut others = blocks.values(attribute);
    others.retain(|value| value.as_ref() != usual);
    others.sort_by_cached_key(|value| value.as_ref().and_then(|value| value.as_i64()));
    let mut extremes: Vec<_> = others.first().into_iter().chain(others.last()).collect();
    extremes.dedup();

    // Each block with the usual value, valid or not, gets each extreme. Blocks that only change the
    // case or the separators of another are left out.
    let edits: Vec<_> = blocks
        .without_respelled()
        .iter()
        .filter(|trial| trial.block.value(attribute) == usual)
        .flat_map(|trial| extremes.iter().map(move |value| (trial, *value)))
        .collect();

    // Only a sample runs, so that an attribute that is simply ignored does not spend the whole
    // budget. The two extremes alternate in `edits`, so only an odd step reaches both.
    let odd_step = edits.len().div_ceil(SAMPLES).max(1) | 1;
    let is_rejected = |refusal: Option<&Refusal>| refusal.is_some_and(Refusal::is_rejection);
    let flips = budget.map(edits.into_iter().step_by(odd_step), |(trial, value)| {
        let checked = probe.check(&trial.block.with(attribute, value.as_ref()));
        is_rejected(checked.as_ref().err()) != is_rejected(trial.result.as_ref().err())
    });
    flips.contains(&true)
}

/// Whether two values of the attribute give different results for some unusual metadata, as with an
/// option that refuses unknown fields.
fn changes_reading(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    varied: &VariedAttribute<'_>,
) -> bool {
    let Generated { context, probe, .. } = generated;
    // Only a key that the host would encrypt with leaves stored metadata.
    let written = varied.original.strong_key();
    let Some(own) = written.and_then(|written| written.metadata.as_deref()) else {
        return false;
    };

    let cases = context
        .cases()
        .into_iter()
        .flat_map(|cases| &cases.metadata)
        .filter_map(|case| case.metadata.clone())
        .take(SAMPLES / 2);
    let with_unknown_field = own.replacen('{', r#"{"unknown":1,"#, 1);
    // Without a minimum count, the mutator adds no random inputs to its systematic ones.
    let mutated = Mutator::new(probe.seed, own)
        .inputs(0)
        .take(MUTATION_STEP * SAMPLES)
        .step_by(MUTATION_STEP);
    let inputs = cases.chain([with_unknown_field]).chain(mutated);

    let differ = budget.map(inputs, |metadata| {
        let read = |trial: &Trial| probe.read(&trial.block, Some(&metadata)).ok();
        read(varied.original) != read(varied.changed)
    });
    differ.contains(&true)
}
