//! Checks that a KMS component follows the rules of its interface, and copes with a misbehaving
//! service.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::case::Declaration;
use crate::check::{Check, CheckResult, Finding, Gap, completed, completed_cases, not_applicable};
use crate::context::Context;
use crate::kms::{Exchange, Server};
use crate::mutate::Mutator;
use crate::skip::Skip;
use crate::subject::{Failure, FailureKind, Kms, KmsFailure, Settings};

/// The minimum number of malformed variants to try for each object in the wrap response.
const MINIMUM_VARIANTS: usize = 100;

/// The maximum number of nested objects in the wrap response that are also mutated.
const MAX_NESTED: usize = 4;

/// A response size, in bytes, that is larger than a host accepts.
const OVERSIZED: usize = 2 << 20;

/// The rest of a rule's check, after a round trip has succeeded.
type Conclusion = fn(&Context<'_>, &dyn Kms, &Settings) -> Result<Use, KmsFailure>;

/// Whether a component uses the feature that a rule restricts.
enum Use {
    Used,
    Unused(&'static str),
}

macro_rules! rule {
    ($id:literal, $demand:literal) => {
        rule!($id, $demand, |_, _, _| Ok(Use::Used))
    };
    ($id:literal, $demand:literal, $conclude:expr) => {
        Check::new($id, $demand, |context| rule(context, $id, $conclude))
    };
}

pub(super) const CHECKS: &[Check] = &[
    rule!(
        "kms/attributes",
        "The component declares no secret attribute, and no attribute whose name the host uses for credentials or connections."
    ),
    rule!(
        "kms/authentication",
        "The authentication scheme is known, and is not reserved for bundled components."
    ),
    rule!(
        "kms/description",
        "The service description and the unwrap request are JSON, and use only the documented properties and values.",
        second_interface
    ),
    rule!(
        "kms/data-key",
        "The component does not put a data key into the wrap request, because the host generates that key."
    ),
    rule!(
        "kms/key-field",
        "The data key's field name and encoding are valid. The unwrap response returns the key in a field whose name does not appear in the unwrap request. As an exception, keyhost allows a few names that known services use in both the request and the response.",
        key_field
    ),
    rule!(
        "kms/fields",
        "Each request field has a valid name that is unique regardless of case, and is listed in the service description."
    ),
    rule!(
        "kms/fixed-fields",
        "Stored metadata chooses neither the key nor the algorithm of an unwrap request.",
        key_is_named
    ),
    rule!(
        "kms/key-id",
        "If the service description sets key_id, the unwrap response names that master key.",
        key_id
    ),
    rule!(
        "kms/signer",
        "A component that uses a vendor's signature scheme describes only that vendor's encrypt and decrypt requests.",
        signer
    ),
    rule!(
        "kms/urls",
        "The wrap and unwrap URLs use HTTPS, contain only allowed characters, and address the same master key."
    ),
    rule!(
        "kms/verbs",
        "The wrap URL names an encrypt operation. The component sees the wrap response, so a wrap URL that decrypts could reveal keys to it."
    ),
    rule!(
        "kms/version",
        "A key version in the unwrap URL is one path segment of letters and digits. The version comes from untrusted metadata, so the URL must not put it in a position where it could select another master key."
    ),
    rule!(
        "kms/headers",
        "The component sets only the headers and media types that the host allows, and its URLs contain no user name or password."
    ),
    rule!(
        "kms/echo",
        "The wrap response contains neither the data key nor a credential."
    ),
    Check::new(
        "kms/requests",
        "The wrap and unwrap requests have exactly the URLs and fields of the case file's example exchanges.",
        requests,
    ),
    Check::new(
        "kms/exchanges",
        "Every example exchange in the case file matches a request that the component describes.",
        exchanges,
    ),
    Check::new(
        "kms/encoding",
        "The component uses the same encoding for the data key as the example exchanges.",
        encoding,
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
    )
    .finds_gap(Gap::UnshownEffect),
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
    .tests_host(),
];

fn kms<'a>(context: &Context<'a>) -> Result<&'a dyn Kms, Skip> {
    context
        .subject
        .kms()
        .ok_or_else(|| Skip::blocked("not a KMS component"))
}

fn round_trip(kms: &dyn Kms, settings: &Settings, server: Server<'_>) -> Result<(), KmsFailure> {
    let metadata = kms.wrap(settings, server)?.decision.metadata;
    kms.unwrap(settings, &metadata.unwrap_or_default(), server)
        .map(drop)
}

fn incomplete(error: &KmsFailure) -> Skip {
    Skip::Blocked(format!(
        "the round trip stopped earlier: {}",
        error.failure.message
    ))
}

fn rule(context: &Context<'_>, id: &str, conclude: Conclusion) -> CheckResult {
    let kms = kms(context)?;
    if let Err(error) = kms.validate() {
        return violation(id, error);
    }

    let (_, settings) = context.provide_case()?;
    if let Err(error) = round_trip(kms, &settings, &|url, body| kms.replay().respond(url, body)) {
        return violation(id, error);
    }

    match conclude(context, kms, &settings) {
        Ok(Use::Used) => completed([], "1 round trip"),
        Ok(Use::Unused(reason)) => not_applicable(reason),
        Err(error) => violation(id, error),
    }
}

/// Fails the check `id` if the error violates its rule, and otherwise skips it.
fn violation(id: &str, error: KmsFailure) -> CheckResult {
    if error.check != Some(id) {
        return Err(incomplete(&error));
    }

    let finding = Finding::new("the provide case", "no violation", error.failure.message);
    completed([finding], "")
}

fn second_interface(_: &Context<'_>, kms: &dyn Kms, _: &Settings) -> Result<Use, KmsFailure> {
    if kms.is_first_interface() {
        return Ok(Use::Unused("the component implements the first interface"));
    }
    Ok(Use::Used)
}

fn key_field(context: &Context<'_>, kms: &dyn Kms, settings: &Settings) -> Result<Use, KmsFailure> {
    if let Some(name) = kms.unknown_key_field(settings) {
        context.note(&format!(
            "operators must confirm the key field with `keyhost pin --allow-key-field {name}`; say so in your README"
        ));
    }
    Ok(Use::Used)
}

fn key_is_named(_: &Context<'_>, kms: &dyn Kms, settings: &Settings) -> Result<Use, KmsFailure> {
    kms.check_key_is_named(settings)?;
    Ok(Use::Used)
}

fn key_id(_: &Context<'_>, kms: &dyn Kms, settings: &Settings) -> Result<Use, KmsFailure> {
    let description = kms.description(settings).unwrap_or_default();
    if description["key_id"].is_null() {
        return Ok(Use::Unused("the description has no key_id"));
    }
    Ok(Use::Used)
}

fn signer(_: &Context<'_>, kms: &dyn Kms, settings: &Settings) -> Result<Use, KmsFailure> {
    let description = kms.description(settings).unwrap_or_default();
    match description["authentication"].as_str() {
        Some("exoscale" | "oci") => Ok(Use::Used),
        _ => Ok(Use::Unused("the requests are not signed")),
    }
}

fn requests(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let (_, settings) = context.provide_case()?;

    let mismatch = RefCell::new(None);
    let result = round_trip(kms, &settings, &|url, body| {
        kms.replay()
            .respond(url, body)
            .inspect_err(|error| *mismatch.borrow_mut() = Some(error.clone()))
    });

    match (mismatch.into_inner(), result) {
        (Some(mismatch), _) => {
            let finding = Finding::new("the provide case", "an example request", mismatch);
            completed([finding], "")
        }
        (None, Err(error)) => Err(incomplete(&error)),
        (None, Ok(())) => completed([], "2 requests"),
    }
}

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
fn wrap_response(kms: &dyn Kms, settings: &Settings) -> Result<Value, Skip> {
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
    let (settings, first) = context.first_response()?;
    let replay = kms.replay();
    let metadata = first.decision.metadata.unwrap_or_default();
    round_trip(kms, &settings, &|url, body| replay.respond(url, body))
        .map_err(|error| incomplete(&error))?;

    let faults = [
        (307, 0),
        (400, 0),
        (403, 0),
        (429, 0),
        (500, 0),
        (200, OVERSIZED),
    ];
    let mut findings = Vec::new();
    for (status, padding) in faults {
        // The body is otherwise valid, so only its status or size can cause the failure.
        let server: Server<'_> = &|url, request| {
            let (_, body) = replay.respond(url, request)?;
            let mut body: Value = serde_json::from_slice(&body).unwrap_or_default();
            body["message"] = match padding {
                0 => json!(format!("cannot process {}", replay.key())),
                _ => json!(" ".repeat(padding)),
            };
            Ok((status, body.to_string().into()))
        };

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

    completed(findings, format!("{} responses", 2 * faults.len()))
}

/// The decoded blocks of all valid cases, each with its metadata if it has any.
fn valid_cases(context: &Context<'_>) -> Result<Vec<(Settings, Option<String>)>, Skip> {
    let (settings, first) = context.first_response()?;
    let first = (settings, first.decision.metadata);
    Ok([first].into_iter().chain(context.valid_cases()).collect())
}

fn description(kms: &dyn Kms, settings: &Settings) -> Result<Value, Skip> {
    kms.description(settings)
        .ok_or_else(|| Skip::blocked("the provide case has no valid description"))
}

fn exchanges(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let all = &kms.replay().exchanges;
    let usage = ExchangeUsage::record(context, kms)?;

    let findings = context
        .until_timeout(0..all.len())
        .filter_map(|index| usage.finding(all, index));
    completed(findings, format!("{} exchanges", all.len()))
}

/// Which example exchanges the valid cases reach, by index.
#[derive(Default)]
struct ExchangeUsage {
    /// Those that matched any request.
    used: BTreeSet<usize>,
    /// Those that were part of a complete round trip.
    paired: BTreeSet<usize>,
    /// The wrap exchanges after which every round trip failed, each with the last URL and failure.
    broken: BTreeMap<usize, (String, Failure)>,
}

impl ExchangeUsage {
    fn record(context: &Context<'_>, kms: &dyn Kms) -> Result<Self, Skip> {
        let all = &kms.replay().exchanges;
        let matched = RefCell::new(Vec::new());
        let last_url = RefCell::new(String::new());
        let server: Server<'_> = &|url, body| {
            last_url.replace(url.to_owned());
            let request = serde_json::from_slice(body).unwrap_or_default();
            matched
                .borrow_mut()
                .extend((0..all.len()).filter(|index| all[*index].matches(url, &request)));
            kms.replay().respond(url, body)
        };

        let mut usage = Self::default();
        let (_, settings) = context.provide_case()?;
        round_trip(kms, &settings, server).map_err(|error| incomplete(&error))?;
        usage.paired.extend(matched.take());

        for (settings, metadata) in context.until_timeout(valid_cases(context)?) {
            match round_trip(kms, &settings, server) {
                Ok(()) => usage.paired.extend(matched.borrow().iter()),
                Err(error) => {
                    if let Some(wrap) = matched.borrow().first() {
                        usage.broken.insert(*wrap, (last_url.take(), error.failure));
                    }
                }
            }

            if let Some(metadata) = metadata {
                // Only the request matters here.
                let _ = kms.unwrap(&settings, &metadata, server);
            }
            usage.used.extend(matched.take());
        }

        usage.broken.retain(|wrap, _| !usage.paired.contains(wrap));
        Ok(usage)
    }

    fn finding(&self, all: &[Exchange], index: usize) -> Option<Finding> {
        if self.paired.contains(&index) {
            return None;
        }

        let exchange = &all[index];
        let case = format!("exchange {}, to {}", index + 1, exchange.url);

        // A case may send requests that have no example. But if both of its examples exist, the
        // first must lead to the second: stored metadata that reaches the second proves nothing
        // about new data.
        for (wrap, (url, failure)) in &self.broken {
            if exchange.url == *url && exchange.continues(&all[*wrap]) {
                let expected = format!(
                    "a listed unwrap request after the response of exchange {}",
                    wrap + 1
                );
                return Some(Finding::new(case, expected, &failure.message));
            }
        }

        if self.used.contains(&index) {
            return None;
        }
        let expected = "a valid case that sends this request";
        Some(Finding::new(case, expected, "none"))
    }
}

fn encoding(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let (_, settings) = context.provide_case()?;
    let description = description(kms, &settings)?;
    let actual = description["encoding"].as_str().unwrap_or_default();

    let stated: BTreeSet<_> = kms
        .replay()
        .exchanges
        .iter()
        .filter_map(|exchange| Some(exchange.encoding?.name()))
        .collect();
    if stated.is_empty() && !kms.is_first_interface() {
        let expected = r#"an exchange with encoding = "base64" or "base64url", from the service's API reference"#;
        return completed([Finding::new("the case file", expected, "none")], "");
    }
    if stated.is_empty() {
        return not_applicable("no exchange states an encoding");
    }

    let wrong = stated.into_iter().filter(|stated| *stated != actual);
    completed(
        wrong.map(|stated| Finding::new("the provide case", stated, actual)),
        actual,
    )
}

fn stored_version(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let (settings, first) = context.first_response()?;
    let description = description(kms, &settings)?;
    let wrap = description["wrap_url"].as_str().unwrap_or_default();
    let unwrap = description["unwrap_url"].as_str().unwrap_or_default();
    if !unwrap.contains("{version}") {
        return not_applicable("the unwrap URL has no {version}");
    }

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
fn rotate(kms: &dyn Kms, settings: &Settings, current: &str) -> Option<Settings> {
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
///
/// `generated/effect` cannot replace this. With a version 1 case file, it passes a hard-coded key if
/// the attribute is also stored in the metadata.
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
        let mut values = Vec::new();
        for (settings, _) in &cases {
            if let Some(value) = settings.attributes.get(name)
                && !values.contains(value)
            {
                values.push(value.clone());
            }
        }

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
