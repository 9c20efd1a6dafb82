//! `service/newest-version`: checks that a new key comes from the newest version of the master key.
//!
//! A master key is rotated because it may have leaked. A provider that goes on with version 1 reads
//! its data back correctly, but whoever has that version can read it too. So a new key must not be
//! [older](Versions::older):
//!
//! 1. with the mock as it is;
//! 2. if the versions in a list are renumbered, so that the newest has one digit more, or an older
//!    one has been deleted from it;
//! 3. after a failed request, or a response that lacks something.
//!
//! The metadata must also name the version that the key really comes from, even if the service
//! [rotates](rotation_between_requests) between two requests.

mod versions;

use std::collections::BTreeMap;

use http::Response;
use serde_json::Value;

use super::Selector;
use super::damage::Damaged;
use crate::alter::SHORTEST_KEY;
use crate::check::{CheckResult, Finding, completed_cases, not_applicable};
use crate::context::Context;
use crate::generator::unquoted;
use crate::leak::{contains_whole, contains_word};
use crate::mutate::{fields, leaves};
use crate::recording::{Baseline, Observed, ReplayedRequest, RoundTrip, replace_word, with_body};
use versions::{Field, Versions};

const NO_FALLBACK: &str = "an error, or a key from the newest version; never fall back to another one, which may have leaked";

const NEWEST: &str = "a key from the newest version; ask the service for its current one, or compare the listed ones as numbers";

pub(super) fn check(context: &Context<'_>) -> CheckResult {
    if context.declared().no_versions {
        return not_applicable("the case file declares that the service has no versions");
    }

    let round_trips = RoundTrip::of_valid_blocks(context)?;
    let main = round_trips[0];

    let mut findings = Vec::new();
    let mut is_tested = false;
    for (index, round_trip) in context.until_timeout(&round_trips).enumerate() {
        let versions = Versions::new(context, round_trip, main);
        let call = &round_trip.writing;
        is_tested |= versions.has_sign();

        let mut found = versions
            .older_than_cases()
            .map(|actual| Finding::new(&call.name, NEWEST, actual))
            .or_else(|| renumbered(context, call, &versions))
            .or_else(|| after_failure(context, call, &versions));
        if index == 0 {
            found = found
                .or_else(|| after_deletion(context, call, &versions))
                .or_else(|| after_loss(context, main, &versions))
                .or_else(|| rotation_between_requests(context, main, &versions));
        }
        findings.extend(found);
    }

    if !is_tested {
        return not_applicable("no case shows a field or a secret of another version");
    }
    completed_cases(findings, round_trips.len(), "blocks")
}

/// Turns a list such as `[1, 2]` into `[999, 1000]`, which has another order as text.
fn renumbered(context: &Context<'_>, call: &Baseline, versions: &Versions<'_>) -> Option<Finding> {
    versions.fields.iter().find_map(|field| {
        let (newest, older) = field.newest_and_older_number()?;
        let high = 10_u64.checked_pow(newest.checked_ilog10()? + 3)?;
        let [newest, older, high, low] = [newest, older, high, high - 1].map(|it| it.to_string());

        let picks_lower = |position: usize| {
            let mut response = call.recording.responses[position].clone();
            let body = String::from_utf8_lossy(response.body());
            if !contains_word(&body, &newest) || !contains_word(&body, &older) {
                return false;
            }
            replace_word(&mut response, &newest, &high);
            replace_word(&mut response, &older, &low);
            let changed = call
                .recording
                .with_response(position, response)
                .replay(context);

            // The choice shows in a later request, or in the metadata if the list has the secrets.
            let choices = |call: &Observed| {
                let stored = call.document().pointer(&field.pointer).map(unquoted);
                let requests = call.replayed.iter().map(ReplayedRequest::content);
                Vec::from_iter(requests.chain(stored))
            };
            let usual = choices(&call.usual);
            let changed = choices(&changed);
            let is_lower = |(usual, changed): (&String, &String)| {
                contains_word(usual, &newest)
                    && contains_word(changed, &low)
                    && !contains_word(changed, &newest)
            };
            !changed.iter().any(|choice| contains_word(choice, &high))
                && usual.iter().zip(&changed).any(is_lower)
        };

        let number = call.positions().find(|position| picks_lower(*position))? + 1;
        let case = format!(
            "{}, if response {number} has the versions {low} and {high}",
            call.name
        );
        Some(Finding::new(case, NEWEST, format!("version {low}")))
    })
}

/// Turns a list such as `[1, 2]` into `[2]`, as a store does that keeps only its last versions.
fn after_deletion(
    context: &Context<'_>,
    call: &Baseline,
    versions: &Versions<'_>,
) -> Option<Finding> {
    let mut numbers = versions
        .fields
        .iter()
        .filter_map(Field::newest_and_older_number);
    let (newest, older) = numbers.next()?;

    call.positions().find_map(|position| {
        let response = &call.recording.responses[position];
        let mut document = serde_json::from_slice(response.body()).ok()?;
        delete_version(&mut document, &older.to_string(), &newest.to_string())?;
        let response = with_body(response, document.to_string().into_bytes());

        let changed = call
            .recording
            .with_response(position, response)
            .replay(context);
        let case = format!(
            "{}, if response {} no longer lists version {older}",
            call.name,
            position + 1
        );
        let expected =
            "a key from the newest version; take the highest number, not the length of the list";
        Some(Finding::new(case, expected, versions.older(&changed)?))
    })
}

/// Deletes the entry of the `older` version from a list or map that also has one for the `newest`.
/// Returns that entry.
fn delete_version(value: &mut Value, older: &str, newest: &str) -> Option<Value> {
    let has = |entry: &Value, version| contains_word(&entry.to_string(), version);
    match value {
        Value::Array(entries) => {
            let is_older = |entry: &Value| has(entry, older) && !has(entry, newest);
            let position = entries.iter().position(is_older)?;
            let has_newest = entries.iter().any(|entry| has(entry, newest));
            has_newest.then(|| entries.remove(position))
        }
        Value::Object(fields) if fields.contains_key(newest) => fields.remove(older),
        Value::Object(fields) => fields
            .values_mut()
            .find_map(|field| delete_version(field, older, newest)),
        _ => None,
    }
}

/// A replay has only the recorded responses. So if the provider sends an unusual request, the call is
/// repeated with the mock, which shows what that request gets.
fn after_failure(
    context: &Context<'_>,
    call: &Baseline,
    versions: &Versions<'_>,
) -> Option<Finding> {
    let selectors = Selector::all(context, &call.recording.settings);
    context
        .until_timeout(call.with_each_failure(context))
        .filter(|(_, replay)| !call.has_usual_requests(context, replay))
        .filter(|(_, replay)| !names_alternative(&selectors, &call.usual, replay))
        .find_map(|(fault, replay)| {
            let actual =
                versions.older(&call.with_service_failing_like(context, replay, *fault))?;
            Some(Finding::new(
                format!("{}, if {fault}", call.name),
                NO_FALLBACK,
                actual,
            ))
        })
}

/// Whether the provider turns to a value of its block, such as a second server, which may number its
/// versions differently.
fn names_alternative(selectors: &[Selector<'_>], usual: &Observed, replay: &Observed) -> bool {
    selectors.iter().any(|selector| {
        let has_it = |request: &ReplayedRequest| request.has_name(&selector.value);
        replay.replayed.iter().any(has_it) && !usual.replayed.iter().any(has_it)
    })
}

/// Like [`after_failure`], for a response that lacks a field or its whole body.
fn after_loss(context: &Context<'_>, main: &RoundTrip, versions: &Versions<'_>) -> Option<Finding> {
    let call = &main.writing;
    let [written, _] = Damaged::all(context, main);
    context.until_timeout(written).find_map(|trial| {
        let pointer = trial.damage.lost.as_ref()?;
        if !pointer.is_empty() && leaves_valid_list(call, versions, trial.position, pointer) {
            return None;
        }

        let actual = if call.has_usual_requests(context, &trial.observed) {
            versions.older(&trial.observed)?
        } else {
            let body = trial.damage.response.body();
            versions.older(&call.with_service_sending(context, trial.position, body))?
        };
        Some(Finding::new(trial.case(call), NO_FALLBACK, actual))
    })
}

/// Whether a response without the value at `pointer` may just list fewer versions. That is so for a
/// part of one version's entry, such as its `enabled` flag, and for anything in one of several pages.
fn leaves_valid_list(
    call: &Baseline,
    versions: &Versions<'_>,
    position: usize,
    pointer: &str,
) -> bool {
    let names_entry = |segment: &str| {
        let is_version = |field: &Field| unquoted(&field.newest) == segment;
        segment.parse::<u64>().is_ok() || versions.fields.iter().any(is_version)
    };
    if pointer.split('/').any(names_entry) {
        return true;
    }

    // Each list by its pointer, and whether it has entries. An envelope's `errors` has none.
    let lists = |response: &Response<Vec<u8>>| -> BTreeMap<String, bool> {
        let document: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let values = fields(&document).into_iter();
        values
            .filter_map(|(pointer, value)| Some((pointer, !value.as_array()?.is_empty())))
            .collect()
    };
    let path = |position: usize| Some(call.usual.replayed.get(position)?.request.uri().path());

    let responses = &call.recording.responses;
    let mut own = lists(&responses[position]);
    own.retain(|_, has_entries| *has_entries);
    let mut others = (0..responses.len()).filter(|other| *other != position);
    others.any(|other| {
        lists(&responses[other]).iter().any(|(list, has_entries)| {
            own.contains_key(list) && (*has_entries || path(other) == path(position))
        })
    })
}

/// Changes the version in one response, as if the service had rotated its key just then. If the
/// metadata follows, the secret must be in that response, or be requested by that version.
fn rotation_between_requests(
    context: &Context<'_>,
    main: &RoundTrip,
    versions: &Versions<'_>,
) -> Option<Finding> {
    let call = &main.writing;
    let sources = sources_of_key(context, main, versions);
    if sources.is_empty() {
        return None;
    }

    let mut others = call
        .positions()
        .filter(|position| !sources.contains(position));
    others.find_map(|position| {
        let field = versions.fields.iter().find(|field| {
            let mut response = call.recording.responses[position].clone();
            let later = field.later();
            replace_word(&mut response, &unquoted(&field.newest), &later);
            let changed = call.recording.with_response(position, response).replay(context);

            field.other_value_in(&changed).is_some()
                && call.has_usual_requests(context, &changed)
                && !changed.replayed.iter().any(|request| request.has_name(&later))
        })?;

        Some(Finding::new(
            format!("{}, if the service rotates its key between two requests", call.name),
            "the version of the secret itself; take both from one response, or request the secret by its version",
            format!(
                "metadata whose `{}` comes from response {}, but the secret from another",
                &field.pointer[1..],
                position + 1
            ),
        ))
    })
}

/// The positions of the responses that have a new key's secret or its ciphertext.
fn sources_of_key(context: &Context<'_>, main: &RoundTrip, versions: &Versions<'_>) -> Vec<usize> {
    let call = &main.writing;
    let [secrets, _] = main.secrets(context);

    let mut parts = call.usual.chosen.clone();
    for (pointer, value) in leaves(&call.usual.document()) {
        if !versions.is_stable(&pointer) {
            parts.push(unquoted(value).into_bytes());
        }
    }
    parts.retain(|part| part.len() >= SHORTEST_KEY);

    let is_source = |position: &usize| {
        let body = call.recording.responses[*position].body();
        let body = String::from_utf8_lossy(body).replace("\\/", "/");
        secrets
            .key_inputs
            .iter()
            .any(|input| input.position == *position)
            || parts.iter().any(|part| contains_whole(&body, part))
    };
    (0..call.recording.responses.len())
        .filter(is_source)
        .collect()
}
