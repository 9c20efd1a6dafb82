use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keyhost_guest::ephemeral_resource::Part;
use keyhost_guest::outputs::{Encoding, hmac};
use keyhost_guest::{HashFunction, Key};
use serde::Serialize;

use crate::Attributes;

/// The header of a token that is signed with HMAC-SHA-256 (RFC 7515).
const HEADER: &[u8] = br#"{"alg":"HS256","typ":"JWT"}"#;

#[derive(Serialize)]
struct Claims<'a> {
    iss: &'a str,
    sub: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    aud: Option<&'a str>,
    iat: u64,
    exp: u64,
    jti: &'a str,
}

/// Builds the JWT (RFC 7519). The host computes the signature.
pub(crate) fn sign(
    key: &Key,
    attributes: &Attributes,
    id: &str,
    now: u64,
    end: u64,
) -> Result<Vec<Part>, String> {
    let claims = Claims {
        iss: &attributes.issuer,
        sub: &attributes.subject,
        aud: attributes.audience.as_deref(),
        iat: now,
        exp: end,
        jti: id,
    };
    let claims = serde_json::to_string(&claims).map_err(|error| error.to_string())?;
    let [header, claims] = [HEADER, claims.as_bytes()].map(|part| URL_SAFE_NO_PAD.encode(part));
    let message = format!("{header}.{claims}");
    let signature = hmac(
        key,
        message.as_bytes(),
        HashFunction::Sha256,
        Encoding::Base64Url,
    );
    Ok(vec![format!("{message}.").into(), signature.into()])
}
