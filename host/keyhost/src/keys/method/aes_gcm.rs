//! OpenTofu's `aes_gcm` method.

use keyhost_secrets::crypto::{CryptoError, aead};
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;

use super::keys::NewKey;
use crate::error::{Error, Result};

/// Decrypts `data`. `key` returns the key and a description of it for error messages.
pub(super) fn open(
    data: &mut Vec<u8>,
    aad: &[u8],
    key: impl FnOnce() -> Result<(Secret, String)>,
) -> Result<Secret> {
    // Check the length first, to avoid a needless key derivation.
    let (length, minimum) = (data.len(), aead::OVERHEAD);
    if length < minimum {
        return Err(Error::Method(
            message!(
                "the encrypted data is too short: {length} bytes, but the minimum is {minimum}",
                help = "the file is damaged; restore it from a backup"
            )
            .to_string(),
        ));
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

/// Encrypts `plaintext`. Returns `None` if the decryption key is missing or differs from the
/// encryption key, because the result could then not be decrypted.
pub(super) fn seal(
    plaintext: Secret,
    new_key: &NewKey,
    aad: &[u8],
) -> std::result::Result<Option<Vec<u8>>, String> {
    let key = new_key.key.as_ref();
    let Some(key) = key.filter(|key| new_key.decryption_key.as_ref() == Some(key)) else {
        return Ok(None);
    };
    let sealed = aead::seal_in_place(key, plaintext.into_bytes(), aad);
    sealed.map(Some).map_err(|cause| cause.to_string())
}
