//! Searches a run of an example for secrets in its errors, its log and its plain outputs, which are
//! the outputs of a lease that are not marked secret.
//!
//! The run is either the *original* one, or a variation in which the service fails or sends an
//! empty field. Two kinds of values must not appear:
//!
//! - A *secret* is a value that the host knows to be secret, and that the component saw in
//!   plaintext. Even a fragment of it is a leak.
//! - A *credential* is known only from an `Authorization` header that the component sent. It may
//!   contain an ID or other public text, so only the whole of it is a leak. Only the errors and the
//!   log are searched for it.
//!
//! `original.public` holds the text that may be shown even if a secret overlaps with it, such as an
//! output that an example states. Its searches ignore such a match.

use serde_json::Value;

use super::Original;
use super::run::Run;
use crate::check::Finding;
use crate::leak;
use crate::recorded::{Leaks, Variations};

/// Records the leaks of a run. `case` names the run in findings.
pub(super) fn search(original: &Original<'_>, run: &Run, case: &str, results: &mut Variations) {
    search_for_secrets(original, run, case, results);
    search_for_credentials(original, run, case, results);
}

fn search_for_secrets(original: &Original<'_>, run: &Run, case: &str, results: &mut Variations) {
    let calls = &run.calls;
    let search = |text: &str, leak: String, leaks: &mut Leaks| {
        // A failing run may show a secret without ever marking it as one. So this also searches for
        // `original.secrets`: those of this example's original run, and of the first example's.
        let secrets = original.secrets.union(&calls.secrets);
        for secret in original.context.until_timeout(secrets) {
            if !is_leak(original, text, secret) || is_unknown_in(original, run, secret) {
                continue;
            }

            if is_repeated_by_service(original, secret) {
                leaks.notes.insert(format!(
                    "{} shows a secret that the service's error response repeats",
                    original.name()
                ));
            } else if leak::resembles_word(secret) {
                // The `secrecy` checks then look for it in the main block's output during outages.
                leaks.has_unclear_match = true;
                leaks.notes.insert(leak::word_note(&original.name()));
            } else {
                let finding = Finding::new(case, "no secret", &leak);
                leaks.findings.entry(leak.clone()).or_insert(finding);
            }
        }
    };

    let advice = "quote neither a credential nor a successful response";
    for call in &calls.all {
        if let Some(failure) = &call.failure {
            let leak = format!("a secret in the error of `{}`; {advice}", call.name);
            search(&failure.message, leak, &mut results.in_results);
        }

        let leak = format!("a secret in the log of `{}`; {advice}", call.name);
        search(&call.log, leak, &mut results.in_log);
    }
    for (name, value) in &calls.plain_outputs {
        let leak = leak::in_output(name);
        search(&value.to_string(), leak, &mut results.in_results);
    }
}

fn search_for_credentials(
    original: &Original<'_>,
    run: &Run,
    case: &str,
    results: &mut Variations,
) {
    let calls = &run.calls;
    // A credential that is also a secret has already been searched for.
    let credentials: Vec<_> = calls
        .credentials
        .union(&original.run.calls.credentials)
        .filter(|credential| !original.secrets.contains(*credential))
        .filter(|credential| !calls.secrets.contains(*credential))
        .filter(|credential| !is_repeated_by_service(original, credential))
        .collect();
    let search = |text: &str, place: String, leaks: &mut Leaks| {
        let is_shown = original
            .context
            .until_timeout(&credentials)
            .any(|credential| original.public.is_whole_leak(text, credential));
        if is_shown {
            let leak = format!("{} in {place}", leak::CREDENTIAL);
            let finding = Finding::new(case, "no secret", &leak);
            leaks.findings.entry(leak).or_insert(finding);
        }
    };

    for call in &calls.all {
        if let Some(failure) = &call.failure {
            let place = format!("the error of `{}`", call.name);
            search(&failure.message, place, &mut results.in_results);
        }

        let place = format!("the log of `{}`", call.name);
        search(&call.log, place, &mut results.in_log);
    }
}

/// Judges the plain outputs that are a part of a secret, but that [`search`] ignores because an
/// example states them, which makes them public.
///
/// Such an output may be the ID at the start of an API key. Only the author knows, so it is a note.
/// But it is a finding if almost nothing stays hidden, such as only the prefix `Bearer `.
pub(super) fn review_public_parts(original: &Original<'_>, leaks: &mut Leaks) {
    let calls = &original.run.calls;
    for (name, value) in &calls.plain_outputs {
        // The value of a plain attribute is public anyway.
        if original
            .settings
            .attributes
            .values()
            .any(|own| own == value)
        {
            continue;
        }

        let text = value.as_str().unwrap_or_default();
        let hidden_length = original
            .context
            .until_timeout(&calls.secrets)
            .filter(|secret| !is_response(original, secret))
            // `search` reports these.
            .filter(|secret| !original.public.is_leak(text, secret))
            .filter_map(|secret| leak::length_beside(text, secret))
            .min();
        match hidden_length {
            None => {}
            Some(..leak::MINIMUM_LENGTH) => {
                let leak = format!(
                    "nearly all of a secret in the plain output `{name}`; make that output secret"
                );
                let finding = Finding::new(original.name(), "no secret", &leak);
                leaks.findings.entry(leak).or_insert(finding);
            }
            Some(_) => {
                leaks.notes.insert(format!("the plain output `{name}` is a part of a secret; check that this part is public"));
            }
        }
    }
}

fn is_leak(original: &Original<'_>, text: &str, secret: &[u8]) -> bool {
    // This comes first, because searching for each fragment of a long secret is slow.
    if is_response(original, secret) && !leak::contains_whole(text, secret) {
        return false;
    }
    original.public.is_leak(text, secret)
}

/// Whether a secret seems to be a whole JSON response, which a secret output may hold. Parts of a
/// response are public, such as a warning, so only the whole of it counts as a leak.
fn is_response(original: &Original<'_>, secret: &[u8]) -> bool {
    !is_configured(original, secret)
        && serde_json::from_slice::<Value>(secret).is_ok_and(|value| value.is_object())
}

/// Whether the secret is in a response that this run never got, so that a match is a coincidence,
/// as with a made-up secret that is also a word of an error message.
fn is_unknown_in(original: &Original<'_>, run: &Run, secret: &[u8]) -> bool {
    let text = String::from_utf8_lossy(secret);
    let is_received_by = |run: &Run| {
        run.traffic
            .fields
            .iter()
            .filter_map(|field| field.value.as_str())
            .any(|value| value.contains(&*text))
    };
    !run.calls.secrets.contains(secret) && is_received_by(&original.run) && !is_received_by(run)
}

/// Whether an error response of the example has the secret. A component may quote such an error,
/// and only the service decides what it repeats.
fn is_repeated_by_service(original: &Original<'_>, secret: &[u8]) -> bool {
    // Some services reject a configured secret with status 200, so then any response may be the
    // error.
    let is_rejected = original.example.has_failure() && is_configured(original, secret);
    original
        .example
        .http
        .iter()
        .filter(|entry| is_rejected || !entry.status.is_success())
        .any(|entry| original.public.is_leak(&entry.response, secret))
}

/// Whether the secret is an attribute of the block, rather than from a response.
fn is_configured(original: &Original<'_>, secret: &[u8]) -> bool {
    original
        .settings
        .secrets
        .iter()
        .any(|(_, own)| own == secret)
}
