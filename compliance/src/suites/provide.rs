//! Checks the key that a provider returns without stored metadata, and that the key round-trips.

pub(super) mod key_source;

mod random_key;
mod repeated_key;
mod service_failure;
mod stretching;
mod unusual_bytes;
mod unusual_secrets;

use serde_json::Value;

use crate::check::{Check, CheckResult, Finding, Requirement, completed, not_applicable};
use crate::context::{Context, is_object, with_decryption_keys};
use crate::subject::{Provided, Settings};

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
        "provide/random-key",
        "A key that the component makes itself has no constant bits, never repeats, and depends on at least 16 random bytes from the host.",
        random_key::check,
    )
    .requires(Requirement::OwnKeys),
    Check::new(
        "provide/key-source",
        "The metadata alone does not give the key: another secret, or another response from the service, gives another key or an error. If the component chooses the key's bytes, at least 16 of them follow the response.",
        key_source::check,
    )
    .requires(Requirement::OwnKeys),
    Check::new(
        "provide/stretching",
        "The key and the metadata depend on a passphrase only through keyhost's PBKDF2 or Argon2id, at a sufficient cost, so that guessing it is slow.",
        stretching::check,
    )
    .requires(Requirement::OwnKeys),
    Check::new(
        "provide/service-failure",
        "If a request to the service fails, the provider returns an error or the right key, never one from an error page or another version. An outage never gives invalid-metadata.",
        service_failure::check,
    )
    .requires(Requirement::Network),
];

/// How many of a network provider's blocks get a round trip with the service.
const MAXIMUM_BLOCKS: usize = 16;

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
    let (main, first) = context.request_new_key()?;
    if let Some(actual) = recovery_problem(context, &main, first) {
        return completed([finding("the same key", actual)], "");
    }
    if !context.uses_network() {
        return completed([], "2 instances");
    }

    if let Some(found) =
        unusual_bytes::check(context, &main).or_else(|| unusual_secrets::check(context))
    {
        return completed([found], "");
    }

    // `generated/round-trip` tests the other blocks, but gets no key without the service. An attribute
    // that reaches only one of the two requests often goes unnoticed with its default.
    let mut tried = vec![main.attributes];
    let mut findings = Vec::new();
    for (settings, _) in context.valid_cases() {
        if tried.contains(&settings.attributes) || tried.len() == MAXIMUM_BLOCKS {
            continue;
        }
        tried.push(settings.attributes.clone());

        // The mock need not have a key for every valid block.
        if let Ok(first) = context.subject.provide(&settings, None)
            && let Some(actual) = recovery_problem(context, &settings, first)
        {
            let case = format!("the block {}", Value::from(settings.attributes));
            findings.push(Finding::new(case, "the same key", actual));
        }
    }
    completed(findings, format!("{} blocks", tried.len()))
}

/// What a new instance makes of a new key's metadata, unless that is the same key.
fn recovery_problem(context: &Context<'_>, settings: &Settings, first: Provided) -> Option<String> {
    // Reformat the JSON, because the key must not depend on its whitespace.
    let metadata = first.decision.metadata.map(|text| {
        let value: Result<Value, _> = serde_json::from_str(&text);
        value.map_or(text, |value| format!("{value:#}"))
    });

    let second = context
        .subject
        .provide(&with_decryption_keys(settings), metadata.as_deref());
    match second {
        Ok(second) if second.key == first.key => None,
        Ok(_) => Some("a different key".to_owned()),
        Err(failure) => Some(failure.to_string()),
    }
}

fn key_length(context: &Context<'_>) -> CheckResult {
    let (case, _) = context.provide_case()?;
    let (_, first) = context.request_new_key()?;
    let Some(length) = case.key_length else {
        return not_applicable("no case states the length");
    };

    let expected = format!("{length} bytes");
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
