//! Checks for mistakes that a successful round trip does not reveal: an unused exchange or
//! attribute, a wrong key encoding, or a key version that does not come from the metadata.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde_json::Value;

use super::{incomplete, kms, round_trip};
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed, completed_cases, not_applicable};
use crate::context::Context;
use crate::kms::Server;
use crate::subject::{Kms, Settings};

/// The decoded blocks of all valid cases, each with its metadata if it has any.
fn valid_cases(context: &Context<'_>) -> Result<Vec<(Settings, Option<String>)>, String> {
    let (settings, first) = context.first_response()?;
    let first = (settings, first.decision.metadata);
    Ok([first].into_iter().chain(context.valid_cases()).collect())
}

fn description(kms: &dyn Kms, settings: &Settings) -> Result<Value, String> {
    let description = kms.description(settings);
    description.ok_or_else(|| "the provide case has no valid description".to_owned())
}

pub(super) fn exchanges(context: &Context<'_>) -> CheckResult {
    let (kms, (_, settings)) = (kms(context)?, context.provide_case()?);
    let replay = kms.replay();
    let unused = RefCell::new(replay.exchanges.iter().enumerate().collect::<Vec<_>>());
    let server: Server<'_> = &|url, body| {
        let request = serde_json::from_slice(body).unwrap_or_default();
        unused
            .borrow_mut()
            .retain(|(_, exchange)| !exchange.matches(url, &request));
        replay.respond(url, body)
    };
    round_trip(kms, &settings, server).map_err(|error| incomplete(&error))?;
    // Other cases may send requests that have no example, so their errors are ignored.
    for (settings, metadata) in context.until_timeout(valid_cases(context)?) {
        round_trip(kms, &settings, server).ok();
        metadata.map(|metadata| kms.unwrap(&settings, &metadata, server));
    }
    let findings = unused.into_inner().into_iter().map(|(index, exchange)| {
        Finding::new(
            format!("exchange {}, to {}", index + 1, exchange.url),
            "a valid case that sends this request",
            "none",
        )
    });
    completed(findings, format!("{} exchanges", replay.exchanges.len()))
}

pub(super) fn encoding(context: &Context<'_>) -> CheckResult {
    let (kms, (_, settings)) = (kms(context)?, context.provide_case()?);
    let description = description(kms, &settings)?;
    let actual = description["encoding"].as_str().unwrap_or_default();
    let exchanges = kms.replay().exchanges.iter();
    let stated: BTreeSet<_> = exchanges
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

pub(super) fn stored_version(context: &Context<'_>) -> CheckResult {
    let (kms, (settings, first)) = (kms(context)?, context.first_response()?);
    let description = description(kms, &settings)?;
    let [wrap, unwrap] =
        ["wrap_url", "unwrap_url"].map(|name| description[name].as_str().unwrap_or_default());
    if !unwrap.contains("{version}") {
        return not_applicable("the unwrap URL has no {version}");
    }
    let mut segments = wrap
        .split('?')
        .next()
        .unwrap_or_default()
        .rsplit('/')
        .skip(1);
    let current = segments
        .next()
        .filter(|_| segments.next() == Some("versions"));
    let rotated = current.and_then(|current| rotate(kms, &settings, current));
    let metadata = first.decision.metadata.unwrap_or_default();
    let parts = kms.stored_parts(rotated.as_ref().unwrap_or(&settings), &metadata);
    let actual = match parts
        .ok_or("the host does not report the version")?
        .map(|parts| parts.version)
    {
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
    completed(
        [Finding::new(
            case,
            "the version that wrapped the key",
            actual,
        )],
        "",
    )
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
pub(super) fn attribute_use(context: &Context<'_>) -> CheckResult {
    let (kms, cases) = (kms(context)?, valid_cases(context)?);
    let names = cases
        .iter()
        .flat_map(|(settings, _)| settings.attributes.keys());
    let (mut findings, mut count) = (Vec::new(), 0);
    let names = names.filter(|name| !context.declares(Declaration::NoEffect, name));
    for name in names.collect::<BTreeSet<_>>() {
        let mut values = Vec::new();
        for value in cases
            .iter()
            .filter_map(|(settings, _)| settings.attributes.get(name))
        {
            if !values.contains(value) {
                values.push(value.clone());
            }
        }
        let verdicts = context
            .until_timeout(&cases)
            .filter_map(|(settings, metadata)| {
                kms.reaches_request(settings, name, &values, metadata.as_deref())
            });
        let mut verdicts = verdicts.peekable();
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
