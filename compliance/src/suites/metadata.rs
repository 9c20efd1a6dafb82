//! Checks absent, valid and invalid stored metadata.

use std::cell::Cell;

use crate::case::MetadataCase;
use crate::check::{Check, CheckResult, Finding, completed_cases};
use crate::context::{Context, describe_result};
use crate::skip::Skip;
use crate::subject::{Failure, Provided};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "metadata/absent",
        "Without metadata, the provider returns a new key.",
        |context| expect_key(context, "a key", |case| case.metadata.is_none()),
    ),
    Check::new(
        "metadata/valid",
        "With valid metadata, the provider returns a decryption key.",
        |context| {
            let is_valid = |case: &MetadataCase| case.metadata.is_some() && case.valid;
            expect_key(context, "a decryption key", is_valid)
        },
    ),
    Check::new(
        "metadata/known-keys",
        "Known metadata produces the expected key, so that existing data still decrypts.",
        known_keys,
    ),
    Check::new(
        "metadata/invalid",
        "Invalid metadata fails with invalid-metadata and no other error.",
        invalid,
    ),
];

/// Runs the chosen cases. `mismatch` returns the expected and the actual result if a case fails.
fn check(
    context: &Context<'_>,
    chosen: impl Fn(&MetadataCase) -> bool,
    mismatch: impl Fn(&MetadataCase, Result<Provided, Failure>) -> Option<(String, String)>,
) -> CheckResult {
    let cases: Vec<_> = context
        .cases()?
        .metadata
        .iter()
        .filter(|case| chosen(case))
        .collect();

    let wrong = context.until_timeout(&cases).filter_map(|case| {
        let (expected, actual) = match context.settings(&case.attributes) {
            Ok(settings) => {
                let provided = context.subject.provide(&settings, case.metadata.as_deref());
                mismatch(case, provided)?
            }
            Err(failure) => ("attributes that decode".to_owned(), failure.message),
        };
        Some(Finding::new(&case.name, expected, actual))
    });

    completed_cases(wrong, cases.len(), "cases")
}

fn expect_key(
    context: &Context<'_>,
    expected: &str,
    chosen: impl Fn(&MetadataCase) -> bool,
) -> CheckResult {
    check(context, chosen, |_, provided| {
        let failure = provided.err()?;
        Some((expected.to_owned(), failure.to_string()))
    })
}

fn known_keys(context: &Context<'_>) -> CheckResult {
    let is_exercised = Cell::new(false);
    let (mut findings, detail) = check(context, MetadataCase::has_known_key, |case, provided| {
        let expected = case.decryption_key.as_ref()?;
        // `metadata/valid` reports cases that return no key.
        let actual = provided.ok()?.key;
        is_exercised.set(true);
        (actual != *expected).then(|| (hex::encode(expected), hex::encode(actual)))
    })?;

    if findings.is_empty() && !is_exercised.get() {
        return Err(Skip::blocked("no case produced a key to compare"));
    }

    // If a case of the newest version is wrong too, the version is not the cause.
    let cases = &context.cases()?.metadata;
    let is_older = |finding: &Finding| {
        cases
            .iter()
            .any(|case| case.older_version && case.name == finding.case)
    };
    if findings.iter().all(is_older) {
        for finding in &mut findings {
            finding.expected +=
                "; read with the version that the metadata names, not with the newest";
        }
    }
    Ok((findings, detail))
}

fn invalid(context: &Context<'_>) -> CheckResult {
    if context.uses_network() {
        // A provider that cannot reach its service rejects any metadata, which would prove nothing.
        // Skip the check unless the case file's `provide` case works.
        context.request_new_key()?;
    }

    let is_invalid = |case: &MetadataCase| case.metadata.is_some() && !case.valid;
    check(context, is_invalid, |_, provided| match provided {
        Err(failure) if context.rejects_metadata(&failure) => None,
        other => Some(("invalid-metadata".to_owned(), describe_result(&other))),
    })
}
