//! Checks that a KMS component sends the right requests, and copes with a misbehaving service.
//!
//! A KMS component only describes its service. The host sends the *wrap* request, which encrypts a
//! new data key, and the component turns the response into metadata. From that metadata it later
//! supplies parts of the *unwrap* request. Both together are a *round trip*.
//!
//! No check reaches a real KMS. The case file has *exchanges*, example requests with their
//! responses, which `kms.replay()` serves. A check can pass its own [`Server`] to vary them. The
//! *provide case* is the block of the case file's `[provide]` section.
//!
//! [`rules`] has the checks for the rules that the host itself enforces, and [`exchanges`] compares
//! the component with the exchanges.

mod exchanges;
mod rules;

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::case::Declaration;
use crate::check::{Check, CheckResult, Finding, completed, completed_cases, not_applicable};
use crate::context::Context;
use crate::hosted::{HostedKms, KmsFailure};
use crate::kms::Server;
use crate::mutate::Mutator;
use crate::skip::Skip;
use crate::subject::{FailureKind, Settings};

/// The minimum number of malformed variants to try for each object in the wrap response.
const MINIMUM_VARIANTS: usize = 100;

/// The maximum number of nested objects in the wrap response that are also mutated.
const MAX_NESTED: usize = 4;

/// A response size, in bytes, that is larger than a host accepts.
const OVERSIZED: usize = 2 << 20;

/// A redirect, some errors, and a success whose response is [`OVERSIZED`].
const FAILING_STATUSES: [u16; 6] = [307, 400, 403, 429, 500, 200];

pub(super) fn checks() -> impl Iterator<Item = &'static Check> {
    rules::CHECKS.iter().chain(CHECKS)
}

const CHECKS: &[Check] = &[
    Check::new(
        "kms/requests",
        "The wrap and unwrap requests have exactly the URLs and fields of the case file's example exchanges.",
        exchanges::requests,
    ),
    Check::new(
        "kms/exchanges",
        "Every example exchange in the case file matches a request that the component describes.",
        exchanges::exchanges,
    ),
    Check::new(
        "kms/encoding",
        "The component uses the same encoding for the data key as the example exchanges.",
        exchanges::encoding,
    ),
    Check::new(
        "kms/stored-version",
        "If the unwrap URL has {version}, the version comes from the metadata, so that old data decrypts after a rotation.",
        stored_version,
    ),
    Check::new(
        "kms/attribute-use",
        "Changing any attribute that the case file sets also changes a request, which shows that no key or region is hard-coded.",
        attribute_use,
    ),
    Check::new(
        "kms/malformed-responses",
        "The component never traps on a malformed wrap response, and returns an error for an empty response.",
        malformed_responses,
    ),
    Check::new(
        "kms/failing-responses",
        "If the KMS returns an error status, a redirect or an oversized response, the call fails without showing a key in the error or log.",
        failing_responses,
    )
    // The host handles these responses, so no component can fail this check.
    .tests_host(),
];

/// Detects a component that takes `{version}` from its block, or leaves it out. Either works until
/// the master key is rotated, so this reads the metadata with the next version in the block.
fn stored_version(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let (settings, first) = context.request_new_key()?;
    let description = description(kms, &settings)?;
    let wrap = description["wrap_url"].as_str().unwrap_or_default();
    let unwrap = description["unwrap_url"].as_str().unwrap_or_default();
    if !unwrap.contains("{version}") {
        return not_applicable("the unwrap URL has no {version}");
    }

    // If the wrap URL has no version, the service chooses one. The suite does not know which, and
    // accepts any.
    let current = version_in_url(wrap);
    let rotated = current.and_then(|current| rotate(kms, &settings, current));

    let metadata = first.decision.metadata.unwrap_or_default();
    let parts = kms
        .stored_parts(rotated.as_ref().unwrap_or(&settings), &metadata)
        .ok_or_else(|| Skip::blocked("the host does not report the version"))?;
    let actual = match parts.map(|parts| parts.version) {
        Ok(Some(version)) if current.is_none_or(|current| current == version) => {
            return completed([], format!("version {version}"));
        }
        Ok(Some(version)) => format!("version {version}"),
        Ok(None) => "no version, so the newest one would be used".to_owned(),
        Err(failure) => failure.to_string(),
    };

    let case = match rotated {
        Some(_) => "the provide case, after a rotation",
        None => "the provide case",
    };
    let finding = Finding::new(case, "the version that wrapped the key", actual);
    completed([finding], "")
}

/// The key version of a URL whose path ends in `/versions/VERSION/VERB`.
fn version_in_url(url: &str) -> Option<&str> {
    let path = url.split_once('?').map_or(url, |(path, _)| path);
    let segments: Vec<_> = path.split('/').collect();
    match segments[..] {
        [.., "versions", version, _] => Some(version),
        _ => None,
    }
}

/// Simulates a key rotation: returns the block with the next key version, if one of its attributes
/// holds the `current` version.
fn rotate(kms: &HostedKms, settings: &Settings, current: &str) -> Option<Settings> {
    let number: u64 = current.parse().ok()?;
    let next = number.checked_add(1)?;

    settings.attributes.iter().find_map(|(name, value)| {
        let value = match value {
            _ if *value == number => next.into(),
            _ if *value == current => next.to_string().into(),
            _ => return None,
        };

        let mut rotated = settings.clone();
        rotated.attributes.insert(name.clone(), value);
        let description = kms.description(&rotated)?;
        let is_rotated = description["wrap_url"]
            .as_str()?
            .contains(&format!("/versions/{next}/"));
        is_rotated.then_some(rotated)
    })
}

/// Checks that each attribute affects a request. An attribute may matter only in some
/// configurations, so one case in which it changes a request is enough.
fn attribute_use(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let cases = valid_cases(context)?;
    let names: BTreeSet<_> = cases
        .iter()
        .flat_map(|(settings, _)| settings.attributes.keys())
        .filter(|name| !context.declares(Declaration::NoEffect, name))
        .collect();

    let mut findings = Vec::new();
    let mut count = 0;
    for name in names {
        // The values of the other cases are candidates for the change.
        let mut values = Vec::new();
        for (settings, _) in &cases {
            if let Some(value) = settings.attributes.get(name)
                && !values.contains(value)
            {
                values.push(value.clone());
            }
        }

        // A case gives no verdict if, for example, the component accepts no other value there. An
        // attribute without any verdict is not counted.
        let mut verdicts = context
            .until_timeout(&cases)
            .filter_map(|(settings, metadata)| {
                kms.reaches_request(settings, name, &values, metadata.as_deref())
            })
            .peekable();
        if verdicts.peek().is_none() {
            continue;
        }

        count += 1;
        if !verdicts.any(|reaches| reaches) {
            let case = format!("the attribute {name}");
            findings.push(Finding::new(
                case,
                "another request for another value, in at least one case",
                "the same requests",
            ));
        }
    }

    completed_cases(findings, count, "attributes")
}

/// Mutates the example response to the wrap request, and the first objects directly inside it.
fn malformed_responses(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let (_, settings) = context.provide_case()?;
    let example = wrap_response(kms, &settings)?;

    let variants = |object: &Value| {
        Mutator::new(context.options.seed, &object.to_string()).inputs(MINIMUM_VARIANTS)
    };
    let nested = example
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(_, value)| value.is_object())
        .take(MAX_NESTED)
        .flat_map(|(name, object)| {
            variants(object).map(move |text| format!("{{{}:{text}}}", json!(name)))
        });
    let bodies = variants(&example).chain(nested);

    let mut findings = Vec::new();
    let mut count = 0;
    for body in context.until_timeout(bodies) {
        count += 1;
        // A mutation may leave a usable response, so a success is a finding only for `{}`. That
        // has no ciphertext, and is always among the variants.
        let actual = match kms.wrap(&settings, &|_, _| Ok((200, body.clone().into()))) {
            Err(error) if error.failure.kind == FailureKind::Trap => error.failure.to_string(),
            Ok(_) if body == "{}" => "metadata".to_owned(),
            _ => continue,
        };
        findings.push(Finding::new(
            format!("response {body:.160}"),
            "an error",
            actual,
        ));
    }

    completed(findings, format!("{count} responses"))
}

/// The example response to a block's wrap request.
fn wrap_response(kms: &HostedKms, settings: &Settings) -> Result<Value, Skip> {
    let example = RefCell::new(Value::Null);
    let record: Server<'_> = &|url, request| {
        let (status, body) = kms.replay().respond(url, request)?;
        example.replace(serde_json::from_slice(&body).unwrap_or_default());
        Ok((status, body))
    };

    kms.wrap(settings, record)
        .map_err(|error| incomplete(&error))?;
    Ok(example.into_inner())
}

fn failing_responses(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let (settings, first) = context.request_new_key()?;
    let replay = kms.replay();
    let metadata = first.decision.metadata.unwrap_or_default();

    // If the calls fail even with the right responses, their failures below would prove nothing.
    round_trip(kms, &settings, &|url, body| replay.respond(url, body))
        .map_err(|error| incomplete(&error))?;

    let mut findings = Vec::new();
    for status in FAILING_STATUSES {
        // The body is otherwise valid, so only its status or size can cause the failure.
        let server: Server<'_> = &|url, request| {
            let (_, body) = replay.respond(url, request)?;
            let mut body: Value = serde_json::from_slice(&body).unwrap_or_default();
            body["message"] = match status {
                200 => json!(" ".repeat(OVERSIZED)),
                // The error quotes the data key of the last wrap request.
                _ => json!(format!("cannot process {}", replay.key())),
            };
            Ok((status, body.to_string().into()))
        };

        // `log` is that of the last call only, so each call is checked before the next one.
        let mut check = |operation, error: Option<KmsFailure>| {
            let visible =
                error.map(|error| error.failure.message + &context.subject.log().concat());
            let actual = match visible {
                None => "a key",
                Some(text) if text.contains(&replay.key()) => "the key in a message",
                Some(_) => return,
            };
            findings.push(Finding::new(
                format!("{operation}, HTTP {status}"),
                "an error",
                actual,
            ));
        };
        check("wrap", kms.wrap(&settings, server).err());
        check("unwrap", kms.unwrap(&settings, &metadata, server).err());
    }

    completed(
        findings,
        format!("{} responses", 2 * FAILING_STATUSES.len()),
    )
}

fn kms<'a>(context: &Context<'a>) -> Result<&'a HostedKms, Skip> {
    context
        .subject
        .kms()
        .ok_or_else(|| Skip::blocked("not a KMS component"))
}

fn round_trip(kms: &HostedKms, settings: &Settings, server: Server<'_>) -> Result<(), KmsFailure> {
    let metadata = kms.wrap(settings, server)?.decision.metadata;
    kms.unwrap(settings, &metadata.unwrap_or_default(), server)
        .map(drop)
}

/// Skips a check that needs a working round trip. Another check reports the failure.
fn incomplete(error: &KmsFailure) -> Skip {
    Skip::Blocked(format!(
        "the round trip stopped earlier: {}",
        error.failure.message
    ))
}

/// The decoded blocks of all valid cases, each with its metadata if it has any.
fn valid_cases(context: &Context<'_>) -> Result<Vec<(Settings, Option<String>)>, Skip> {
    let (settings, first) = context.request_new_key()?;
    let first = (settings, first.decision.metadata);
    Ok([first].into_iter().chain(context.valid_cases()).collect())
}

fn description(kms: &HostedKms, settings: &Settings) -> Result<Value, Skip> {
    kms.description(settings)
        .ok_or_else(|| Skip::blocked("the provide case has no valid description"))
}
