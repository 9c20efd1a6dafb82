//! The response of an external method: a header line followed by a payload.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_secrets::secret::Secret;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::keys::key_provider::external::program::Protocol;

pub(super) const PROTOCOL: Protocol<Secret> = Protocol {
    name: "method",
    magic: "OpenTofu-External-Encryption-Method",
    parse_body,
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body<'a> {
    /// A missing payload counts as empty, as it does in OpenTofu's Go implementation.
    #[serde(default, borrow)]
    payload: Option<Cow<'a, str>>,
}

fn parse_body(body: &[u8]) -> Result<Secret, &'static str> {
    let body: Option<Body<'_>> = serde_json::from_slice(body)
        .map_err(|_| "expected a JSON object containing only `payload` after the header")?;
    let payload = body.and_then(|body| body.payload);
    let payload = match payload.unwrap_or_default() {
        Cow::Borrowed(text) => STANDARD.decode(text),
        // The string had JSON escapes, typically the line breaks of wrapped base64.
        Cow::Owned(text) => {
            let mut text = Zeroizing::new(text);
            text.retain(|character| !matches!(character, '\r' | '\n'));
            STANDARD.decode(text.as_bytes())
        }
    };
    let payload = payload.map_err(|_| "`payload` is not standard base64 with padding")?;
    Ok(Secret::new(payload))
}
