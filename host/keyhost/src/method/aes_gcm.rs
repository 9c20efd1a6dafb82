//! AES-GCM, as OpenTofu has it.

use keyhost_secrets::crypto::{CryptoError, aead};
use keyhost_secrets::secret::Secret;

use super::keys::FreshKey;
use crate::error::{Error, Result};

/// Decrypts; the key comes with what people see it called.
pub(super) fn open(
    data: &mut Vec<u8>,
    aad: &[u8],
    key: impl FnOnce() -> Result<(Secret, String)>,
) -> Result<Secret> {
    // Before a key is derived for nothing.
    let (length, least) = (data.len(), aead::OVERHEAD);
    if length < least {
        return Err(Error::Method(format!(
            "the encrypted data is too short: {length} bytes, but the minimum is {least}\n\
             help: the file is damaged; restore it from a backup"
        )));
    }
    let (key, name) = key()?;
    aead::open_in_place(&key, data, aad).map_err(|error| {
        Error::Method(match error {
            CryptoError::AuthenticationFailed => {
                format!("wrong passphrase, key or aad, or changed data; tried {name}")
            }
            other => other.to_string(),
        })
    })?;
    Ok(Secret::new(std::mem::take(data)))
}

/// Encrypts; `None`: the key would not come back.
pub(super) fn seal(
    plaintext: Secret,
    fresh: &FreshKey,
    aad: &[u8],
) -> std::result::Result<Option<Vec<u8>>, String> {
    let key = fresh.key.as_ref();
    let Some(key) = key.filter(|key| fresh.returning.as_ref() == Some(key)) else {
        return Ok(None);
    };
    let sealed = aead::seal_in_place(key, plaintext.into_bytes(), aad);
    sealed.map(Some).map_err(|cause| cause.to_string())
}
