//! Request bodies: flat JSON objects whose names a server cannot confuse.

use std::collections::BTreeSet;

use keyhost_policy::kms::Service;
use keyhost_secrets::crypto::encoding::Encoding;
use keyhost_secrets::secret::Secret;
use serde_json::Value;

use super::error::{Error, Rule};

const KEY_FIELDS: [&str; 3] = ["plaintext", "value", "data"];
const MAX_FIELDS: usize = 32;
const MAX_NAME: usize = 64;

/// The total size of a request's values. Google allows 64 KiB of associated data.
const MAX_VALUES: usize = 256 << 10;

/// Validates the fields of a service record, and returns the key's encoding.
pub(super) fn check_service(service: &Service) -> Result<Encoding, Error> {
    if !KEY_FIELDS.contains(&service.key_field.as_str()) {
        return Err(Rule::KeyField.violated("the key field must be `plaintext`, `value` or `data`"));
    }
    check_fields(&service.wrap_fields)?;
    check_names(service.unwrap_field_names.iter())?;
    let mut names = service.wrap_fields.iter().map(|(name, _)| name);
    if let Some(name) = names.find(|name| KEY_FIELDS.contains(&normalize(name).as_str())) {
        return Err(Rule::DataKey.violated(format!(
            "the wrap request must not set `{name}`: the host generates the data key"
        )));
    }
    match service.encoding.as_str() {
        "base64" => Ok(Encoding::Base64),
        "base64url" => Ok(Encoding::Base64Url),
        _ => Err(Rule::KeyField.violated("the encoding must be `base64` or `base64url`")),
    }
}

/// The body of a wrap request.
pub(super) fn wrap_body(service: &Service, encoded_key: &Secret) -> Secret {
    // Joined in one allocation, so that no copy of the key is left unwiped.
    let start = format!("{{\"{}\":\"", service.key_field);
    let others = object(&service.wrap_fields);
    let separator = if service.wrap_fields.is_empty() {
        ""
    } else {
        ","
    };
    let end = format!("\"{separator}{}", &others[1..]);
    Secret::new([start.as_bytes(), encoded_key.expose(), end.as_bytes()].concat())
}

/// Validates the fields of an unwrap request, and returns its body.
pub(super) fn unwrap_body(service: &Service, fields: &[(String, String)]) -> Result<String, Error> {
    check_fields(fields)?;
    let mut names = fields.iter().map(|(name, _)| name);
    match names.find(|name| !service.unwrap_field_names.contains(name)) {
        Some(name) => Err(Rule::Fields.violated(format!(
            "the unwrap request has the undeclared field `{name}`"
        ))),
        None => Ok(object(fields)),
    }
}

fn object(fields: &[(String, String)]) -> String {
    fields.iter().cloned().collect::<Value>().to_string()
}

fn check_fields(fields: &[(String, String)]) -> Result<(), Error> {
    if fields.iter().map(|(_, value)| value.len()).sum::<usize>() > MAX_VALUES {
        return Err(Rule::Fields.violated(format!(
            "the request is larger than {} KiB",
            MAX_VALUES >> 10
        )));
    }
    check_names(fields.iter().map(|(name, _)| name))
}

fn check_names<'a>(names: impl ExactSizeIterator<Item = &'a String>) -> Result<(), Error> {
    if names.len() > MAX_FIELDS {
        return Err(Rule::Fields.violated(format!("the request has more than {MAX_FIELDS} fields")));
    }
    let mut seen = BTreeSet::new();
    for name in names {
        if name.len() > MAX_NAME
            || !name.starts_with(|first: char| first.is_ascii_alphabetic())
            || !keyhost_policy::descriptor::is_name(name)
        {
            return Err(Rule::Fields.violated(format!("a field name must match [A-Za-z][A-Za-z0-9_-]* and have at most {MAX_NAME} characters")));
        }
        if !seen.insert(normalize(name)) {
            return Err(Rule::Fields.violated(format!("the field `{name}` appears twice")));
        }
    }
    Ok(())
}

/// Go's JSON decoder ignores case, and protobuf's accepts both `a_b` and `aB`.
fn normalize(name: &str) -> String {
    name.replace(['_', '-'], "").to_ascii_lowercase()
}
