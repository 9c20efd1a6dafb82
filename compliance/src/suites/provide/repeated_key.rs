//! Detects a provider that returns the same "new" key every time.
//!
//! The host normally requires a new salt for each new key. But with the `choose_keys` grant it
//! accepts any salt, and a network provider may get its key from its service. Nothing else would
//! then notice that all states and plans share one key.
//!
//! A constant key can be right, because a service may have only one. So two equal keys fail a
//! network provider only with evidence that they were meant to differ: it sends the key to its
//! service, or it stores a salt of its own. Any other provider must state its constant key.

use serde_json::Value;

use super::finding;
use crate::check::Finding;
use crate::context::Context;
use crate::leak::{MINIMUM_LENGTH, contains_whole};
use crate::recording::Recording;
use crate::service::{Traffic, Variation};
use crate::subject::{Provided, Settings};

const NEW_SALT: &str = "a new salt from the host's random bytes in each call, or `encryption_key` in [provide] if the key is meant to be constant";

const NOTE: &str = "two new keys were equal, so all states and plans share one key; use a new salt for each, or state the key as `encryption_key` in [provide] if this is intended";

/// Requests a second new key for the `[provide]` block, and compares it with the `first`.
pub(super) fn check(context: &Context<'_>, first: &Provided) -> Option<Finding> {
    if !context.uses_network() && !context.subject.component().grants().choose_keys {
        return None;
    }

    let (response, traffic) = context
        .service
        .watch(Variation::None, || context.request_new_key());
    let (settings, second) = response.ok()?;
    if second.key != first.key || is_configured(&settings, &first.key) {
        return None;
    }

    // A provider that sends the key, as to have it wrapped, has generated it, and must do so at
    // random. This comes first, because stating the key in the case file does not excuse it.
    if contains_whole(&traffic.sent.concat(), &first.key) {
        return Some(finding(
            "a new key from the host's random bytes in each call",
            "the same key twice, in requests to the service",
        ));
    }

    // The author states the key to declare that it is constant on purpose.
    let (case, _) = context.provide_case().ok()?;
    if case.encryption_key.is_some() {
        return None;
    }

    if stores_random_bytes(context, &settings) {
        return Some(finding(
            "a key that depends on the stored salt, or `encryption_key` in [provide] if the key is meant to be constant",
            "the same key twice, although the metadata has new random bytes",
        ));
    }

    // The block takes a key from another provider. The case file fixes that input, but in real use
    // it can be new each time.
    if !settings.keys.is_empty() {
        return None;
    }

    if stores_own_salt(context, &settings, &second, &traffic) {
        return Some(finding(
            NEW_SALT,
            "the same key twice, because the salt in the metadata never changes",
        ));
    }

    if !context.uses_network() {
        return Some(finding(
            NEW_SALT,
            "the same key twice, so all states and plans share one key",
        ));
    }

    // The suite cannot tell whether the service has only this key, so it asks the author.
    context.note(NOTE);
    None
}

/// Whether the metadata has random bytes from the host, which shows that each key was meant to differ.
fn stores_random_bytes(context: &Context<'_>, settings: &Settings) -> bool {
    Recording::new(context, settings, None).is_ok_and(|(_, observed)| {
        let metadata = observed.metadata().unwrap_or_default();
        observed
            .draws
            .iter()
            .any(|bytes| bytes.len() >= MINIMUM_LENGTH && contains_whole(metadata, bytes))
    })
}

/// Whether the provider only passes on a key from its block: a secret, or another provider's key.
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

/// Whether the metadata has a salt that the component made itself. Storing such a salt shows that
/// it was meant to be random.
fn stores_own_salt(
    context: &Context<'_>,
    settings: &Settings,
    provided: &Provided,
    traffic: &Traffic,
) -> bool {
    let Some(metadata) = &provided.decision.metadata else {
        return false;
    };

    let received = traffic.fields.iter().map(|field| &field.value);
    let given: String = settings
        .attributes
        .values()
        .chain(received)
        .map(Value::to_string)
        .collect();

    let derivations = context.subject.derivations(settings).unwrap_or_default();
    derivations.iter().any(|kdf| {
        let salt = &kdf.salt;
        // `contains_whole` also finds encodings such as base64. A short salt would match by chance.
        if salt.len() < MINIMUM_LENGTH || !contains_whole(metadata, salt) {
            return false;
        }

        // Random bytes need an encoding, so a salt that is stored verbatim is a label, such as a
        // tag or a path.
        let is_label = str::from_utf8(salt).is_ok_and(|text| metadata.contains(text));
        // A value from the block or the service, such as a version, is stored for other reasons.
        !is_label && !contains_whole(&given, salt)
    })
}
