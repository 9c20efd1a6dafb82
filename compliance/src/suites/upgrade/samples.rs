//! Checks that a new release of a key provider reads the metadata that an old one wrote for the
//! blocks of its case file.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::check::{Finding, completed};
use crate::context::{Context, with_decryption};
use crate::generator::unquoted;
use crate::kms::StoredParts;
use crate::skip::Skip;
use crate::subject::{FailureKind, Kms, Settings};

/// Metadata that the old release can read, and the attributes of the block that it belongs to.
struct Sample<'a> {
    name: &'a str,
    attributes: &'a BTreeMap<String, Value>,
    metadata: Option<String>,
}

/// The findings for the samples of the old release, and how many could be compared.
pub(super) fn compare_samples(
    old: &Context<'_>,
    new: &Context<'_>,
) -> Result<(Vec<Finding>, usize), Skip> {
    if old.cases().is_err() && new.cases().is_err() {
        return Err(Skip::blocked("neither release has a case file"));
    }

    let samples = samples(old)
        .map_err(|skip| Skip::Blocked(format!("for the old release, {}", skip.reason())))?;
    let results: Vec<_> = new
        .until_timeout(&samples)
        .filter_map(|sample| compare(old, new, sample))
        .collect();

    let count = results.len();
    let (findings, _) = completed(results.into_iter().filter_map(Result::err), "")?;
    Ok((findings, count))
}

/// Why the old release does not recover a key that the new one makes for the old main block.
pub(super) fn loss_on_rollback(old: &Context<'_>, new: &Context<'_>) -> Option<String> {
    let (case, _) = old.provide_case().ok()?;
    let settings = new.settings(&case.attributes).ok()?;
    let sample = Sample {
        name: "new metadata",
        attributes: &case.attributes,
        metadata: new.subject.decide(&settings, None).ok()?.metadata,
    };

    let finding = compare(new, old, &sample)?.err()?;
    Some(finding.actual)
}

/// Collects fresh metadata from the old release, and the valid metadata of its cases. Fails if
/// there is no fresh response, because only that shows what the release actually writes.
fn samples<'a>(old: &Context<'a>) -> Result<Vec<Sample<'a>>, Skip> {
    let (case, _) = old.provide_case()?;
    let (_, first) = old.first_response()?;
    let mut samples = vec![Sample {
        name: "new metadata",
        attributes: &case.attributes,
        metadata: first.decision.metadata,
    }];

    for case in &old.cases()?.metadata {
        if case.valid && case.metadata.is_some() {
            samples.push(Sample {
                name: &case.name,
                attributes: &case.attributes,
                metadata: case.metadata.clone(),
            });
        }
    }

    Ok(samples)
}

/// Checks that the new release recovers the same key from a sample as the old release. Returns
/// `None` if the releases cannot be compared on this sample.
fn compare(
    old: &Context<'_>,
    new: &Context<'_>,
    sample: &Sample<'_>,
) -> Option<Result<(), Finding>> {
    let before = with_decryption(&old.settings(sample.attributes).ok()?);

    // If the new release rejects the sample's attributes, for example because they were renamed,
    // use the attributes in the `[provide]` section of its own case file as the closest equivalent.
    let same_block = new
        .settings(sample.attributes)
        .ok()
        .filter(|settings| new.subject.build(settings).is_ok());
    let is_same_block = same_block.is_some();
    let block = same_block.or_else(|| new.provide_case().ok().map(|(_, settings)| settings))?;
    let after = with_decryption(&block);

    let metadata = sample.metadata.as_deref();
    let problem = match (old.subject.kms(), new.subject.kms()) {
        (Some(old), Some(new)) => lost_part(old, &before, new, &after, metadata?)?,
        (None, None) => {
            let key = old.subject.provide(&before, metadata).ok()?.key;
            match new.subject.provide(&after, metadata) {
                Ok(provided) if provided.key == key => None,
                Err(failure) if failure.kind == FailureKind::InvalidMetadata => {
                    Some(failure.to_string())
                }
                _ if !is_same_block => return None,
                Ok(_) => Some("a different key".to_owned()),
                Err(failure) => Some(failure.to_string()),
            }
        }
        _ => return None,
    };

    let case = format!("{} {:.200}", sample.name, metadata.unwrap_or("(none)"));
    Some(match problem {
        Some(actual) => Err(Finding::new(case, "the same key", actual)),
        None => Ok(()),
    })
}

/// Describes a stored value that the old release sends in its unwrap request and the new release
/// does not. Returns `Some(None)` if there is none, and `None` if the requests cannot be compared.
///
/// URLs and field names may change with the service's API, and the operator approves those changes.
/// But every value that the old release took from the metadata must still be sent.
fn lost_part(
    old: &dyn Kms,
    before: &Settings,
    new: &dyn Kms,
    after: &Settings,
    metadata: &str,
) -> Option<Option<String>> {
    let StoredParts { fields, version } = old.stored_parts(before, metadata)?.ok()?;
    let kept = match new.stored_parts(after, metadata)? {
        Ok(kept) => kept,
        Err(failure) => return Some(Some(failure.to_string())),
    };
    if version.is_some() && version != kept.version {
        return Some(Some("a request for another key version".to_owned()));
    }

    // A stored value need not be sent if it equals a field of the old wrap request, because it then
    // came from the block's attributes. A `kms-provider-v2` release declares such values in
    // `fixed_unwrap_fields` instead.
    let description = old.description(before)?;
    let is_from_block = |value: &String| {
        description["wrap_fields"]
            .as_object()
            .into_iter()
            .flatten()
            .any(|(_, other)| other == value)
    };

    let fixed = new.description(after)?["fixed_unwrap_fields"].take();
    let fixed = fixed
        .as_object()
        .into_iter()
        .flatten()
        .map(|(name, value)| (name.clone(), unquoted(value)));
    let sent: Vec<_> = kept.fields.into_iter().chain(fixed).collect();

    // A value may move to another field only if the new request has no field with its old name.
    let is_sent = |name: &String, value: &String| match sent.iter().find(|(other, _)| other == name)
    {
        Some((_, other)) => other == value,
        None => sent.iter().any(|(_, other)| other == value),
    };

    let lost = fields
        .iter()
        .find(|(name, value)| !is_sent(name, value) && !is_from_block(value));
    Some(lost.map(|(name, _)| format!("a request without the stored value of `{name}`")))
}
