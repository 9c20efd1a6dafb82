//! Checks that a KMS component sends back what the service needs to decrypt.

use keyhost_policy::descriptor::Attribute;
use serde_json::Value;

use super::{Generated, Observation};
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::generator::wrap_responses::{
    Returned, Variant, has_field, returned, separate_versions, variants,
};
use crate::generator::{Budget, KeySource, ObservedRequest, Refusal, TrialBlock, unquoted};
use crate::skip::Skip;

const BUDGET: u64 = 1_000;

/// The endings of the names under which services take data that they authenticate but do not store.
const AUTHENTICATED: [&str; 4] = ["aad", "associateddata", "authenticateddata", "context"];

const INTACT: &str = "an unwrap request with the values of the wrap response";

fn request(key: &KeySource) -> Option<&ObservedRequest> {
    match key {
        KeySource::ObservedRequest(request) => Some(request),
        KeySource::Recipe(_) => None,
    }
}

/// The example wrap exchange of a KMS component, and other responses that its service could send.
pub(crate) struct Example<'a> {
    pub(crate) block: &'a TrialBlock,
    response: &'a Value,
    metadata: Option<String>,
    returned: Vec<Returned>,
    pub(crate) variants: Vec<Variant>,
}

/// Returns `None` unless an example exchange gives an unwrap request.
pub(crate) fn example_exchange<'a>(generated: &'a Generated<'_>) -> Option<Example<'a>> {
    let probe = generated.probe;
    let (block, response) = probe.example_wrap_response()?;
    let written = probe.wrap_with(block, response).ok()?;
    let original = request(&written.key)?;

    let values = probe
        .attributes
        .iter()
        .filter_map(|attribute| block.value(attribute).map(unquoted));
    let fields = original.wrap_fields.iter().map(|(_, value)| value.clone());
    let fixed: Vec<_> = values.chain(fields).collect();
    let stored: Vec<_> = original
        .stored
        .iter()
        .filter(|value| !fixed.contains(value))
        .collect();
    let returned = returned(response, &stored);
    let is_url_safe = probe.has_url_safe_keys(block);

    Some(Example {
        block,
        response,
        variants: variants(response, &returned, &fixed, is_url_safe, probe.seed),
        returned,
        metadata: written.metadata,
    })
}

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    let Generated { context, probe, .. } = generated;
    if !probe.is_kms() {
        return not_applicable("the component does not use a KMS interface");
    }

    let example = example_exchange(generated)
        .ok_or_else(|| Skip::blocked("no example exchange gives a round trip"))?;
    if example.variants.is_empty() {
        context.note("not covered: other ciphertexts, because the unwrap request has no encoded value of the wrap response");
    }
    note_discarded_versions(generated, &example);

    let budget = Budget::new(probe, BUDGET);
    let mut findings = other_responses(generated, &budget, &example);
    findings.extend(other_blocks(generated, &budget, &example));
    findings.extend(authenticated_data(generated));
    if budget.was_exceeded() {
        context.note("not covered: the run is bounded, and left out some blocks");
    }

    completed(findings, format!("{} responses", example.variants.len()))
}

/// Only a note, because an opaque ciphertext may hold the version too.
fn note_discarded_versions(generated: &Generated<'_>, example: &Example<'_>) {
    for (Returned { field, text }, rotated) in
        separate_versions(example.response, &example.returned)
    {
        if let Ok(written) = generated.probe.wrap_with(example.block, &rotated)
            && written.metadata == example.metadata
            && request(&written.key).is_some_and(|request| !request.has(&text))
        {
            generated.context.note(&format!(
                "`{field}` of the wrap response is neither stored nor visible in the ciphertext, so data may be unreadable after a key rotation"
            ));
        }
    }
}

/// The first of the values that a request lacks.
fn missing<'a>(
    key: &KeySource,
    mut values: impl Iterator<Item = &'a String>,
) -> Option<&'a String> {
    let request = request(key)?;
    values.find(|value| !request.has(value))
}

fn other_responses(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    example: &Example<'_>,
) -> Vec<Finding> {
    let results = budget.map(&example.variants, |variant| {
        (
            generated.probe.wrap_with(example.block, &variant.response),
            variant,
        )
    });

    let mut findings = Vec::new();
    let mut observations = Vec::<Observation>::new();
    for (written, variant) in results {
        let field = &variant.field;
        let change = variant.change;
        let case = format!("the wrap response {:.200}", variant.response.to_string());

        match written {
            Ok(written) if missing(&written.key, variant.expected.iter()).is_some() => {
                let actual = format!(
                    "with {change} in `{field}`, the request has another value, so the service cannot decrypt the key"
                );
                findings.push(Finding::new(case, INTACT, actual));
            }
            Err(Refusal::Trap(message)) => findings.push(Finding::new(case, INTACT, message)),
            Err(refusal)
                if observations
                    .iter()
                    .all(|observation| observation.name != *field) =>
            {
                let actual = format!(
                    "a wrap response with {change} in `{field}` is refused, so encrypting would fail: {refusal}"
                );
                observations.push(Observation {
                    declaration: Declaration::FixedFormat,
                    name: field.clone(),
                    finding: Finding::new(case, INTACT, actual),
                });
            }
            _ => {}
        }
    }

    findings.truncate(1);
    findings.extend(generated.settle(observations));
    findings
}

/// Wraps under each block, and also reads the example's metadata under it.
fn other_blocks(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    example: &Example<'_>,
) -> Vec<Finding> {
    let problem = |block: &TrialBlock| block_problem(generated, example, block);
    let blocks = generated.blocks.ordinary();
    let failures = budget.map(blocks, |block| Some((block.clone(), problem(block)?)));
    let examples = generated.smallest(failures.into_iter().flatten().collect(), problem);

    let expected =
        format!("{INTACT}, or an [[example]] in which the service returns no such field");
    examples
        .iter()
        .map(|(block, text)| generated.finding(block, &expected, text))
        .collect()
}

/// How a block's unwrap request loses a value of the example response, if it does.
fn block_problem(
    generated: &Generated<'_>,
    example: &Example<'_>,
    block: &TrialBlock,
) -> Option<String> {
    let probe = generated.probe;
    let changed = block.differences(example.block, &probe.attributes);
    let lost_field = |key: &KeySource| {
        let request = request(key)?;
        example
            .returned
            .iter()
            .filter(|value| !request.has(&value.text))
            .map(|value| &value.field)
            .find(|field| !is_optional(generated, &changed, field))
    };

    if let Ok(key) = probe.read(block, example.metadata.as_deref())
        && let Some(field) = lost_field(&key)
    {
        return Some(format!(
            "for data that another block wrote, the request changes `{field}`, so that data is unreadable"
        ));
    }

    // A service would answer with the key version that the block asks for.
    let changes_version = changed
        .iter()
        .flat_map(|attribute| [block.value(attribute), example.block.value(attribute)])
        .flatten()
        .map(unquoted)
        .any(|text| text.trim_start_matches('v').parse::<f64>().is_ok());
    if changes_version {
        return None;
    }

    let written = probe.wrap_with(block, example.response).ok()?;
    let field = lost_field(&written.key)?;
    Some(format!(
        "the request changes `{field}`, so the service cannot decrypt the key"
    ))
}

/// Whether an example shows that a changed attribute, such as a cipher mode, removes a field from
/// the response.
fn is_optional(generated: &Generated<'_>, changed: &[&Attribute], field: &str) -> bool {
    generated.context.examples.iter().any(|example| {
        let sets_attribute = changed
            .iter()
            .any(|attribute| example.attributes.contains_key(&attribute.name));
        let wrap = example.exchange.iter().flatten().next();
        sets_attribute && wrap.is_some_and(|wrap| !has_field(&wrap.response.clone().into(), field))
    })
}

/// A service refuses to decrypt without the authenticated data of the wrap request.
fn authenticated_data(generated: &Generated<'_>) -> Vec<Finding> {
    let problem = |key: &KeySource| {
        let request = request(key)?;
        let (name, _) = request.wrap_fields.iter().find(|(name, value)| {
            let name = name.to_lowercase().replace(['_', '-'], "");
            AUTHENTICATED.iter().any(|end| name.ends_with(end))
                && !value.is_empty()
                && !request.has(value)
        })?;
        Some(format!(
            "the unwrap request lacks the `{name}` of the wrap request, so the service cannot decrypt the key"
        ))
    };

    let failures = generated
        .blocks
        .trials()
        .iter()
        .filter_map(|trial| Some((trial.block.clone(), problem(&trial.written()?.key)?)));
    let examples = generated.smallest(failures.collect(), |block| {
        problem(&generated.probe.run(block).ok()?.written?.key)
    });

    let expected = "the same authenticated data in both requests";
    examples
        .iter()
        .map(|(block, text)| generated.finding(block, expected, text))
        .collect()
}
