//! `generated/ciphertext`: checks that a KMS component sends back what the service needs to
//! decrypt.
//!
//! A KMS responds to a *wrap* request with a ciphertext, and perhaps a key version or a nonce. The
//! component stores those as metadata, and must return them intact in its *unwrap* request. The
//! case file has only a few sample exchanges, so a component that truncates long ciphertexts, for
//! example, could match them all. This check therefore requires the values to survive:
//!
//! 1. in other responses that the service could send,
//! 2. under other blocks, and
//! 3. together with any authenticated data (AAD) of the wrap request.

use keyhost_policy::descriptor::Attribute;
use serde_json::Value;

use super::{DeclarableFinding, Generated};
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::generator::wrap_responses::{
    Returned, Variant, has_field, returned, separate_versions, variants,
};
use crate::generator::{Budget, KeySource, Refusal, TrialBlock, unquoted};
use crate::skip::Skip;

/// The budget for other responses and other blocks together, in cheap calls of the component.
const BUDGET: u64 = 1_000;

/// The endings of the names under which services take data that they authenticate but do not store.
const AUTHENTICATED: [&str; 4] = ["aad", "associateddata", "authenticateddata", "context"];

const INTACT: &str = "an unwrap request with the values of the wrap response";

/// A wrap exchange of the case file, and other responses that the service could send.
pub(crate) struct ExampleExchange<'a> {
    /// The first block whose wrap request matches an exchange of the case file.
    pub(crate) block: &'a TrialBlock,
    response: &'a Value,
    /// What the component stores for `response`.
    metadata: Option<String>,
    /// The values of `response` that the unwrap request sends back.
    returned: Vec<Returned>,
    /// Copies of `response`, each with one of those values changed.
    pub(crate) variants: Vec<Variant>,
}

/// Returns `None` unless an exchange of the case file leads to an unwrap request.
pub(crate) fn example_exchange<'a>(generated: &'a Generated<'_>) -> Option<ExampleExchange<'a>> {
    let probe = generated.probe;
    let (block, response) = probe.example_wrap_response()?;
    let written = probe.wrap_with(block, response).ok()?;
    let unwrap = written.key.request()?;

    // A service may repeat a value of the block or of the wrap request, such as the key's name. It
    // would never respond with another, so such a value is not varied.
    let block_values = probe
        .attributes
        .iter()
        .filter_map(|attribute| block.value(attribute).map(unquoted));
    let wrap_values = unwrap.wrap_fields.iter().map(|(_, value)| value.clone());
    let fixed: Vec<_> = block_values.chain(wrap_values).collect();

    let chosen_by_service: Vec<_> = unwrap
        .stored
        .iter()
        .filter(|value| !fixed.contains(value))
        .collect();
    let returned = returned(response, &chosen_by_service);
    let is_url_safe = probe.has_url_safe_keys(block);

    Some(ExampleExchange {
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

/// Notes each key version that the response has in a field of its own, and that the component
/// discards. This is no finding, because an opaque ciphertext may hold the version too.
fn note_discarded_versions(generated: &Generated<'_>, example: &ExampleExchange<'_>) {
    // `rotated` is the response with only that version changed, as after a key rotation.
    for (Returned { field, text }, rotated) in
        separate_versions(example.response, &example.returned)
    {
        if let Ok(written) = generated.probe.wrap_with(example.block, &rotated)
            && written.metadata == example.metadata
            && written
                .key
                .request()
                .is_some_and(|request| !request.has(&text))
        {
            generated.context.note(&format!(
                "`{field}` of the wrap response is neither stored nor visible in the ciphertext, so data may be unreadable after a key rotation"
            ));
        }
    }
}

/// Wraps a key with each variant of the response, and reports the first one that the component
/// corrupts or traps on, and each field whose variants it refuses.
fn other_responses(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    example: &ExampleExchange<'_>,
) -> Vec<Finding> {
    let results = budget.map(&example.variants, |variant| {
        (
            generated.probe.wrap_with(example.block, &variant.response),
            variant,
        )
    });

    let mut findings = Vec::new();
    let mut declarable = Vec::<DeclarableFinding>::new();
    for (written, variant) in results {
        let field = &variant.field;
        let change = variant.change;
        let case = format!("the wrap response {:.200}", variant.response.to_string());

        match written {
            Ok(written) if !lacks_any(&written.key, &variant.expected) => {}
            Ok(_) => {
                let actual = format!(
                    "with {change} in `{field}`, the request has another value, so the service cannot decrypt the key"
                );
                findings.push(Finding::new(case, INTACT, actual));
            }
            Err(Refusal::Trap(message)) => findings.push(Finding::new(case, INTACT, message)),
            Err(_) if declarable.iter().any(|earlier| earlier.name == *field) => {}
            // A refusal loses no data, and is right if the service never sends such a value. So the
            // author may declare the field in `fixed_format`.
            Err(refusal) => {
                let actual = format!(
                    "a wrap response with {change} in `{field}` is refused, so encrypting would fail: {refusal}"
                );
                declarable.push(DeclarableFinding {
                    declaration: Declaration::FixedFormat,
                    name: field.clone(),
                    may_lack_case: false,
                    finding: Finding::new(case, INTACT, actual),
                });
            }
        }
    }

    findings.truncate(1);
    findings.extend(generated.apply_declarations(declarable));
    findings
}

/// Reports the smallest blocks that have a [`block_problem`], from a sample of the working ones.
fn other_blocks(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    example: &ExampleExchange<'_>,
) -> Vec<Finding> {
    let problem = |block: &TrialBlock| block_problem(generated, example, block);
    let blocks = generated.blocks.sample();
    let failures = budget.map(blocks, |block| Some((block.clone(), problem(block)?)));
    let examples = generated.smallest_failures(failures.into_iter().flatten().collect(), problem);

    let expected =
        format!("{INTACT}, or an [[example]] in which the service returns no such field");
    examples
        .iter()
        .map(|(block, text)| generated.finding(block, &expected, text))
        .collect()
}

/// How a block's unwrap request loses a value of the example response, if it does. The block first
/// reads the example's metadata, as after a user's edit, and then wraps a key of its own.
fn block_problem(
    generated: &Generated<'_>,
    example: &ExampleExchange<'_>,
    block: &TrialBlock,
) -> Option<String> {
    let probe = generated.probe;
    let changed = block.differences(example.block, &probe.attributes);
    let lost_field = |key: &KeySource| {
        let request = key.request()?;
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

    // A service would respond with the key version that the block asks for, so the example response
    // may not fit this block. Any changed value such as `2` or `v2` could be a version.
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

/// Whether an `[[example]]` of the case file shows that a changed attribute, such as a cipher mode,
/// removes a field from the response. The component then need not send that field back.
fn is_optional(generated: &Generated<'_>, changed: &[&Attribute], field: &str) -> bool {
    generated.context.examples.iter().any(|example| {
        let sets_attribute = changed
            .iter()
            .any(|attribute| example.attributes.contains_key(&attribute.name));
        let wrap = example.exchange.iter().flatten().next();
        sets_attribute && wrap.is_some_and(|wrap| !has_field(&wrap.response.clone().into(), field))
    })
}

/// Reports the smallest blocks whose unwrap request lacks the authenticated data of their wrap
/// request. A service refuses to decrypt without it.
fn authenticated_data(generated: &Generated<'_>) -> Vec<Finding> {
    let problem = |key: &KeySource| {
        let request = key.request()?;
        let (name, _) = request.wrap_fields.iter().find(|(name, value)| {
            is_authenticated(name) && !value.is_empty() && !request.has(value)
        })?;
        Some(format!(
            "the unwrap request lacks the `{name}` of the wrap request, so the service cannot decrypt the key"
        ))
    };

    let failures = generated
        .blocks
        .trials()
        .iter()
        .filter_map(|trial| Some((trial.block.clone(), problem(&trial.strong_key()?.key)?)));
    let examples = generated.smallest_failures(failures.collect(), |block| {
        problem(&generated.probe.run(block).ok()?.written?.key)
    });

    let expected = "the same authenticated data in both requests";
    examples
        .iter()
        .map(|(block, text)| generated.finding(block, expected, text))
        .collect()
}

fn is_authenticated(field: &str) -> bool {
    let field = field.to_lowercase().replace(['_', '-'], "");
    AUTHENTICATED.iter().any(|end| field.ends_with(end))
}

fn lacks_any(key: &KeySource, values: &[String]) -> bool {
    key.request()
        .is_some_and(|request| values.iter().any(|value| !request.has(value)))
}
