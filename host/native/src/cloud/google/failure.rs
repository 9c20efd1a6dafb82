//! Makes the errors of `google-cloud-auth` short and safe to print. The original errors quote whole
//! responses.

use keyhost_http::Redactions;
use serde_json::Value;

use crate::provider::Error;
use crate::remote::causes;

/// A word with this many consecutive token characters is redacted. No English word is this long,
/// and every JWT or access token contains such a sequence.
const OPAQUE_LENGTH: usize = 24;

pub(super) fn explain(error: &(dyn std::error::Error + 'static), file: &Value) -> Error {
    let mut causes = causes(error);
    let reason = causes.iter().find_map(|cause| service_reason(cause));
    let reason = reason.or_else(|| causes.pop()).unwrap_or_default();
    let mut secrets = Redactions::default();
    remember_secrets(file, &mut secrets);
    // `google-cloud-auth` obtains intermediate tokens that keyhost never sees, so any word that
    // looks like a token is redacted too.
    let words = reason.split_whitespace().map(|word| {
        let mut runs = word
            .split(|character: char| !character.is_alphanumeric() && !"-_+%".contains(character));
        match runs.any(|run| run.len() >= OPAQUE_LENGTH) || secrets.occur_in(word.as_bytes()) {
            true => "[redacted]",
            false => word,
        }
    });
    Error::Failed(secrets.sanitize(&words.collect::<Vec<_>>().join(" ")))
}

/// The description in a quoted OAuth or Google API error.
fn service_reason(message: &str) -> Option<String> {
    let (body, _) = message.split_once("body=<")?.1.rsplit_once('>')?;
    let body: Value = serde_json::from_str(body).ok()?;
    let parts = [
        &body["error"],
        &body["error_description"],
        &body["error"]["message"],
    ];
    let parts: Vec<_> = parts.into_iter().filter_map(Value::as_str).collect();
    (!parts.is_empty()).then(|| parts.join(": "))
}

fn remember_secrets(file: &Value, secrets: &mut Redactions) {
    let headers = file["credential_source"]["headers"]
        .as_object()
        .into_iter()
        .flat_map(|headers| headers.values());
    let fields = ["client_secret", "refresh_token", "private_key"].map(|name| &file[name]);
    for secret in headers.chain(fields).filter_map(Value::as_str) {
        secrets.remember(&secret.trim_start_matches("Bearer ").as_bytes().into());
    }
    if let Some(source) = file.get("source_credentials") {
        remember_secrets(source, secrets);
    }
}
