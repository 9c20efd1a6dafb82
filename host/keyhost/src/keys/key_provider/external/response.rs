//! The response of an external key provider, read as leniently as OpenTofu reads it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_secrets::secret::Secret;
use serde::Deserialize;
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use super::program::Protocol;

pub(super) const PROTOCOL: Protocol<Response> = Protocol {
    name: "key provider",
    magic: "OpenTofu-External-Key-Provider",
    parse_body,
};

pub(super) struct Response {
    pub(super) encryption_key: Option<Secret>,
    pub(super) decryption_key: Option<Secret>,
    /// A JSON object, or `null`.
    pub(super) external_data: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body<'a> {
    #[serde(borrow)]
    keys: Option<Keys<'a>>,
    #[serde(borrow)]
    meta: Option<Meta<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Keys<'a> {
    #[serde(borrow)]
    encryption_key: Option<&'a RawValue>,
    #[serde(borrow)]
    decryption_key: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Meta<'a> {
    #[serde(borrow)]
    external_data: Option<&'a RawValue>,
}

/// Whether `output` is a valid response, for fuzzing.
#[doc(hidden)]
pub fn is_external_response(output: &[u8]) -> bool {
    PROTOCOL.parse(output).is_ok()
}

fn parse_body(body: &[u8]) -> Result<Response, &'static str> {
    // Read only the first JSON value, because OpenTofu ignores whatever follows it.
    let body = Body::deserialize(&mut serde_json::Deserializer::from_slice(body)).map_err(|_| {
        "expected a JSON object with only `keys.encryption_key`, `keys.decryption_key` and `meta.external_data` after the header"
    })?;
    let external_data = match body.meta.and_then(|meta| meta.external_data) {
        None => "null",
        Some(data) if data.get().starts_with('{') => data.get(),
        Some(_) => return Err("`meta.external_data` is not a JSON object"),
    };
    let keys = body.keys.unwrap_or_default();
    Ok(Response {
        encryption_key: parse_key(keys.encryption_key)?,
        decryption_key: parse_key(keys.decryption_key)?,
        external_data: external_data.to_owned(),
    })
}

/// Parses a key in the forms that Go's JSON decoder accepts for bytes: base64, which may contain
/// line breaks, or a list of numbers. An empty key counts as absent.
fn parse_key(json: Option<&RawValue>) -> Result<Option<Secret>, &'static str> {
    let Some(json) = json.map(RawValue::get) else {
        return Ok(None);
    };
    let bytes = match serde_json::from_str::<Zeroizing<String>>(json) {
        Ok(mut text) => {
            text.retain(|character| !matches!(character, '\r' | '\n'));
            STANDARD.decode(text.as_bytes()).ok()
        }
        Err(_) => serde_json::from_str(json).ok(),
    };
    let key = Secret::new(bytes.ok_or("a key is not standard base64 with padding")?);
    Ok((!key.is_empty()).then_some(key))
}
