//! Key providers for a key management service (KMS). Start with [`v2`].

pub mod v2;

use serde::{Deserialize, Serialize};

/// A response or metadata of the form `{"ciphertext":"…"}`.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Ciphertext {
    /// The wrapped key, as the service encodes it.
    pub ciphertext: String,
}

/// Validates an attribute's value for use as one segment of a URL path.
pub fn segment<'a>(attribute: &str, value: &'a str) -> Result<&'a str, String> {
    let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    if matches!(value, "" | "." | "..") || !value.bytes().all(is_unreserved) {
        return Err(format!(
            "{attribute} must be a name made of letters, digits, `-`, `.`, `_` and `~`"
        ));
    }
    Ok(value)
}

/// Like [`segment`], for one or more segments. Leading and trailing slashes are removed.
pub fn path<'a>(attribute: &str, value: &'a str) -> Result<&'a str, String> {
    let path = value.trim_matches('/');
    for part in path.split('/') {
        segment(attribute, part)?;
    }
    Ok(path)
}
