//! Asks for a second new key. With `choose_keys`, the host accepts any salt, so nothing else notices
//! that every state and plan gets the same key.

use serde_json::Value;

use super::finding;
use crate::check::Finding;
use crate::context::Context;
use crate::hosted::HostedComponent;
use crate::leak::{MINIMUM_LENGTH, contains_whole};
use crate::service::{Traffic, Variation};
use crate::subject::{Provided, Settings};

const NOTE: &str = "two new keys were equal, so all states and plans share one key; use a new salt for each, or state the key as `encryption_key` in [provide] if this is intended";

/// Fails a key that was evidently meant to be new. Any other may be the service's single key.
pub(super) fn check(context: &Context<'_>, first: &Provided) -> Option<Finding> {
    let chooses_keys = |hosted: &HostedComponent| hosted.component().grants().choose_keys;
    if !context.uses_network() && !context.hosted.is_some_and(chooses_keys) {
        return None;
    }

    let (response, traffic) = context
        .service
        .watch(Variation::None, || context.first_response());
    let (settings, second) = response.ok()?;
    if second.key != first.key || is_configured(&settings, &first.key) {
        return None;
    }

    if contains_whole(&traffic.sent.concat(), &first.key) {
        return Some(finding(
            "a new key from the host's random bytes in each call",
            "the same key twice, in requests to the service",
        ));
    }

    let (case, _) = context.provide_case().ok()?;
    // The key of a referenced provider is constant only in the case file.
    if case.encryption_key.is_some() || !settings.keys.is_empty() {
        return None;
    }

    if stores_own_salt(context, &settings, &second, &traffic) {
        return Some(finding(
            "a new salt from the host's random bytes in each call, or `encryption_key` in [provide] if the key is meant to be constant",
            "the same key twice, because the salt in the metadata never changes",
        ));
    }

    if context.uses_network() {
        context.note(NOTE);
    }
    None
}

fn is_configured(settings: &Settings, key: &[u8]) -> bool {
    let is_secret = settings
        .secrets
        .iter()
        .any(|(_, secret)| contains_whole(&String::from_utf8_lossy(secret), key));
    let is_referenced = settings
        .keys
        .iter()
        .any(|(_, keys)| keys.encryption_key == key);

    is_secret || is_referenced
}

/// Whether the metadata has a salt that the component made itself. A value from the block or the
/// service, such as a version, is stored for other reasons. So is plain text, such as a tag or a path,
/// because random bytes need an encoding.
fn stores_own_salt(
    context: &Context<'_>,
    settings: &Settings,
    provided: &Provided,
    traffic: &Traffic,
) -> bool {
    let (Some(hosted), Some(metadata)) = (context.hosted, &provided.decision.metadata) else {
        return false;
    };

    let received = traffic.fields.iter().map(|field| &field.value);
    let given: String = settings
        .attributes
        .values()
        .chain(received)
        .map(Value::to_string)
        .collect();

    let is_plain_text =
        |salt: &[u8]| str::from_utf8(salt).is_ok_and(|text| metadata.contains(text));
    let derivations = hosted.derivations(settings).unwrap_or_default();
    derivations.iter().any(|kdf| {
        kdf.salt.len() >= MINIMUM_LENGTH
            && contains_whole(metadata, &kdf.salt)
            && !is_plain_text(&kdf.salt)
            && !contains_whole(&given, &kdf.salt)
    })
}
