//! `provide/key-source`: checks that a stored key cannot be computed from its metadata, which anyone
//! who has the state can read. No declaration excuses that.
//!
//! The key must depend on something secret. So the check reads a new key's metadata again with one
//! value of the service's responses altered, and with the block's secrets altered. All secrets change
//! together, because an envelope may open with any one of them.

use http::header::CONTENT_LENGTH;
use http::{HeaderValue, Response};
use serde_json::Value;

use super::finding;
use crate::alter::{SHORTEST_KEY, altered, with_altered_secrets};
use crate::check::{CheckResult, completed};
use crate::context::{Context, with_decryption_keys};
use crate::leak::{MINIMUM_LENGTH, contains_whole};
use crate::mutate::leaves;
use crate::recording::{Observed, Recording};

/// How many values of the responses are altered.
const MAXIMUM_ALTERATIONS: usize = 256;

pub(super) fn check(context: &Context<'_>) -> CheckResult {
    let (settings, first) = context.request_new_key()?;
    let settings = with_decryption_keys(&settings);
    let (recording, _) = Recording::new(context, &settings, first.decision.metadata.as_deref())?;
    let usual = recording.replay_unchanged(context)?;

    if follows_response(context, &recording, &usual) {
        return completed([], "the service's response");
    }

    // With a service, an error may only mean that the secret is no longer a valid credential.
    let has_service = !usual.requests.is_empty();
    let changed = recording
        .with_settings(&with_altered_secrets(&settings))
        .replay(context);
    if changed.has_other_key(&usual) || changed.key.is_err() && !has_service {
        return completed([], "the block's secrets");
    }

    let found = if has_service {
        finding(
            "the key that the service returns, or one that is derived from it",
            "the same key after the service's response has changed, so the metadata alone gives the key",
        )
    } else {
        finding(
            "a key that is derived from a secret attribute, or encrypted with one",
            "the same key with other secrets, so the metadata alone gives the key",
        )
    };
    completed([found], "")
}

/// A response with one altered value.
struct Alteration {
    response: Response<Vec<u8>>,
    /// Whether the value is long enough for a key. An error then shows that the provider used it, as
    /// to open an envelope. Otherwise it may have rejected a status or a name.
    may_be_key: bool,
}

fn follows_response(context: &Context<'_>, recording: &Recording, usual: &Observed) -> bool {
    // A response may repeat the ciphertext, and a later request repeats a login's token.
    let public = usual.requests.concat() + recording.metadata.as_deref().unwrap_or_default();
    let is_secret = |value: &[u8]| value.len() >= MINIMUM_LENGTH && !contains_whole(&public, value);

    // The key usually comes last, after any login.
    let all = recording
        .responses
        .iter()
        .enumerate()
        .rev()
        .flat_map(|(position, response)| {
            let alterations = in_body(response, is_secret)
                .into_iter()
                .chain(in_headers(response, is_secret));
            alterations.map(move |alteration| (position, alteration))
        });

    context
        .until_timeout(all.take(MAXIMUM_ALTERATIONS))
        .any(|(position, alteration)| {
            let mut recording = recording.clone();
            recording.responses[position] = alteration.response;
            let changed = recording.replay(context);
            changed.has_other_key(usual) || changed.key.is_err() && alteration.may_be_key
        })
}

fn in_body(response: &Response<Vec<u8>>, is_secret: impl Fn(&[u8]) -> bool) -> Vec<Alteration> {
    let with_body = |body: Vec<u8>, length: usize| {
        let mut response = response.clone();
        response
            .headers_mut()
            .insert(CONTENT_LENGTH, body.len().into());
        *response.body_mut() = body;
        Alteration {
            response,
            may_be_key: length >= SHORTEST_KEY,
        }
    };

    let body = response.body();
    let Ok(document @ (Value::Object(_) | Value::Array(_))) = serde_json::from_slice(body) else {
        return Vec::from_iter(is_secret(body).then(|| with_body(altered(body), body.len())));
    };

    let mut alterations = Vec::new();
    for (pointer, value) in leaves(&document) {
        let (other, length) = match (value.as_str(), value.as_u64()) {
            (Some(text), _) if is_secret(text.as_bytes()) => (
                Value::from(String::from_utf8_lossy(&altered(text.as_bytes()))),
                text.len(),
            ),
            // A key may be a list of bytes.
            (_, Some(byte)) => match list_length(&document, &pointer) {
                length @ SHORTEST_KEY.. => (Value::from(byte ^ 1), length),
                _ => continue,
            },
            _ => continue,
        };

        let mut changed = document.clone();
        if let Some(field) = changed.pointer_mut(&pointer) {
            *field = other;
            alterations.push(with_body(changed.to_string().into_bytes(), length));
        }
    }
    alterations
}

/// The length of the list that has the item at `pointer`, or 0 if that is no item of a list.
fn list_length(document: &Value, pointer: &str) -> usize {
    let parent = pointer
        .rsplit_once('/')
        .and_then(|(parent, _)| document.pointer(parent));
    parent.and_then(Value::as_array).map_or(0, Vec::len)
}

fn in_headers(response: &Response<Vec<u8>>, is_secret: impl Fn(&[u8]) -> bool) -> Vec<Alteration> {
    let mut alterations = Vec::new();
    for (name, value) in response.headers() {
        if is_secret(value.as_bytes())
            && let Ok(other) = HeaderValue::from_bytes(&altered(value.as_bytes()))
        {
            let mut response = response.clone();
            response.headers_mut().insert(name, other);
            // A long header is usually a media type or a date.
            alterations.push(Alteration {
                response,
                may_be_key: false,
            });
        }
    }
    alterations
}
