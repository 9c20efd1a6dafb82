//! Requires a case from before a rotation of the service's key, which the suite cannot cause.
//! Without one, a provider that always unwraps with the newest version would pass.
//!
//! The author marks that case with `older_version`, because a version may be hidden in a ciphertext.
//! The mark is not needed if the suite can see the version, and that the known key depends on it.

use serde_json::Value;

use super::needs;
use crate::case::MetadataCase;
use crate::check::{CheckResult, not_applicable};
use crate::context::Context;
use crate::generator::unquoted;
use crate::leak::contains_word;
use crate::mutate::leaves;
use crate::recording::Recording;
use crate::skip::Skip;
use crate::subject::Settings;

const EXPECTED: &str = "a valid metadata case with `decryption_key` and `older_version = true`, or `no_versions = true` under [declared] if the service cannot rotate its key";

pub(super) fn check(context: &Context<'_>) -> CheckResult {
    if context.declared().no_versions {
        return not_applicable("the case file declares that the service has no versions");
    }

    let known: Vec<_> = context
        .cases()?
        .metadata
        .iter()
        .filter(|case| case.has_known_key() && case.metadata.is_some())
        .collect();
    let has_case =
        known.iter().any(|case| case.older_version) || shows_other_version(context, &known)?;
    needs(context, EXPECTED, |_| has_case)
}

/// Whether a case of the main block has another version than a new key, and needs that version.
fn shows_other_version(context: &Context<'_>, known: &[&MetadataCase]) -> Result<bool, Skip> {
    if known.is_empty() {
        return Ok(false);
    }

    let main = context.main_block()?;
    let versions = possible_versions(context, &main)?;
    Ok(context.until_timeout(known).any(|case| {
        let Ok(settings) = context.settings(&case.attributes) else {
            return false;
        };
        settings.attributes == main.attributes
            && versions
                .iter()
                .any(|version| needs_other(context, case, &settings, version))
    }))
}

/// A field of a new key's metadata.
struct Field {
    pointer: String,
    value: Value,
}

/// The fields that come from the service, and are the same for two new keys.
fn possible_versions(context: &Context<'_>, main: &Settings) -> Result<Vec<Field>, Skip> {
    let (_, first) = Recording::new(context, main, None)?;
    let (_, second) = Recording::new(context, main, None)?;
    let metadata = document(first.metadata());
    let repeated = document(second.metadata());

    let is_from_service = |value: &Value| {
        let text = unquoted(value);
        let is_received = first
            .responses
            .iter()
            .any(|response| contains_word(&String::from_utf8_lossy(response.body()), &text));
        is_received && main.attributes.values().all(|attribute| attribute != value)
    };

    Ok(leaves(&metadata)
        .into_iter()
        .filter(|(pointer, value)| {
            repeated.pointer(pointer) == Some(value) && is_from_service(value)
        })
        .map(|(pointer, value)| Field {
            pointer,
            value: value.clone(),
        })
        .collect())
}

/// Whether the case has another value in the field, and loses its key with the `current` one.
fn needs_other(
    context: &Context<'_>,
    case: &MetadataCase,
    settings: &Settings,
    current: &Field,
) -> bool {
    let mut metadata = document(case.metadata.as_deref());
    match metadata.pointer_mut(&current.pointer) {
        Some(stored) if *stored != current.value => *stored = current.value.clone(),
        _ => return false,
    }

    let provided = context
        .subject
        .provide(settings, Some(&metadata.to_string()));
    provided.ok().map(|provided| provided.key) != case.decryption_key
}

fn document(metadata: Option<&str>) -> Value {
    serde_json::from_str(metadata.unwrap_or_default()).unwrap_or_default()
}
