//! Checks the key that a provider returns without stored metadata, and that the key round-trips.

mod repeated_key;
mod rotation;
mod service_failure;

use serde_json::Value;

use crate::check::{Check, CheckResult, Finding, Requirement, completed, not_applicable};
use crate::context::{Context, is_object, with_decryption_keys};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "provide/first-call",
        "The first call returns a key. Its metadata, if any, is a JSON object.",
        first_call,
    ),
    Check::new(
        "provide/may-encrypt",
        "The host accepts the key for new data: it is either a key that the user configured, or is derived with a new salt and a sufficient cost.",
        may_encrypt,
    )
    .shows_recipe(),
    Check::new(
        "provide/round-trip",
        "A new instance of the component derives the same key from the stored metadata.",
        round_trip,
    ),
    Check::new(
        "provide/key-length",
        "The key has the expected length.",
        key_length,
    ),
    Check::new(
        "provide/expected-key",
        "A deterministic provider returns the expected key.",
        expected_key,
    ),
    Check::new(
        "provide/service-failure",
        "If a request to the service fails, the provider returns an error or the right key, never one from an error page or another version.",
        service_failure::check,
    )
    .requires(Requirement::Network),
];

/// A finding about the case file's `provide` case.
fn finding(expected: impl Into<String>, actual: impl Into<String>) -> Finding {
    Finding::new("the provide case", expected, actual)
}

fn first_call(context: &Context<'_>) -> CheckResult {
    let (_, settings) = context.provide_case()?;
    let metadata = match context.subject.provide(&settings, None) {
        Ok(provided) => provided.decision.metadata,
        Err(failure) => return completed([finding("a key", failure.to_string())], ""),
    };

    let broken = metadata
        .filter(|text| !is_object(text))
        .map(|text| finding("metadata that is a JSON object", text));
    completed(broken, "1 call")
}

fn may_encrypt(context: &Context<'_>) -> CheckResult {
    let (_, first) = context.request_new_key()?;
    let weakness = first
        .decision
        .weakness
        .as_ref()
        .map(|weakness| finding("a key that may encrypt new data", weakness))
        .or_else(|| repeated_key::check(context, &first));
    completed(weakness, first.decision.made)
}

fn round_trip(context: &Context<'_>) -> CheckResult {
    let (settings, first) = context.request_new_key()?;
    rotation::note_if_untested(context, &settings, first.decision.metadata.as_deref());

    // Reformat the JSON, because the key must not depend on its whitespace.
    let metadata = first.decision.metadata.map(|text| {
        let value: Result<Value, _> = serde_json::from_str(&text);
        value.map_or(text, |value| format!("{value:#}"))
    });

    let second = context
        .subject
        .provide(&with_decryption_keys(&settings), metadata.as_deref());
    let actual = match second {
        Ok(second) if second.key == first.key => None,
        Ok(_) => Some("a different key".to_owned()),
        Err(failure) => Some(failure.to_string()),
    };

    completed(
        actual.map(|actual| finding("the same key", actual)),
        "2 instances",
    )
}

fn key_length(context: &Context<'_>) -> CheckResult {
    let (case, _) = context.provide_case()?;
    let (_, first) = context.request_new_key()?;

    let expected = format!("{} bytes", case.key_length);
    let actual = format!("{} bytes", first.key.len());
    let wrong = (expected != actual).then(|| finding(expected, &actual));
    completed(wrong, actual)
}

fn expected_key(context: &Context<'_>) -> CheckResult {
    let (case, _) = context.provide_case()?;
    let (_, first) = context.request_new_key()?;
    let Some(expected) = &case.encryption_key else {
        return not_applicable("the case has no expected key");
    };

    let wrong =
        (*expected != first.key).then(|| finding(hex::encode(expected), hex::encode(&first.key)));
    completed(wrong, "1 key")
}
