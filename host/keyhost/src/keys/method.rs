//! Encrypts and decrypts data with a `method` of the `encryption` block.

mod aes_gcm;
mod external;
mod keys;

use keyhost_config::method::Method;
use keyhost_config::target::NamedMethod;
use keyhost_secrets::secret::Secret;

use crate::error::{Error, Result};
pub use external::read_external_answer;
pub(crate) use keys::{KeyLookup, NewKey, new_key};

/// Decrypts `data`. On failure, `data` is unchanged, so that another method can be tried.
pub(crate) fn open(method: &Method, data: &mut Vec<u8>, find: KeyLookup<'_>) -> Result<Secret> {
    let key = |source| keys::stored(source, find);
    match method {
        Method::Unencrypted => Err(Error::Method("the data is encrypted".to_owned())),
        Method::Unknown(kind) => Err(unknown(kind)),
        Method::AesGcm { keys, aad } => aes_gcm::open(data, aad, || key(keys)),
        Method::External(external) => {
            let key = external.keys.as_ref().map(key).transpose()?;
            let key = key.as_ref().map(|(key, _)| key);
            let opened = external::run(&external.decrypt_command, key, data);
            opened.map_err(Error::Method)
        }
    }
}

/// Encrypts data. A ciphertext that would not decrypt again is an error, because the data would be
/// lost.
pub(crate) fn seal(
    NamedMethod { address, method }: &NamedMethod,
    plaintext: Secret,
    new_key: &NewKey,
) -> Result<Vec<u8>> {
    let sealed = match method {
        Method::Unencrypted => {
            return Err(Error::Method("this method does not encrypt".to_owned()));
        }
        Method::Unknown(kind) => return Err(unknown(kind)),
        Method::AesGcm { aad, .. } => aes_gcm::seal(plaintext, new_key, aad),
        Method::External(external) => external::seal(&plaintext, new_key, external),
    };
    let method = address.clone();
    match sealed {
        Ok(Some(sealed)) => Ok(sealed),
        Ok(None) => Err(Error::Unproven { method }),
        Err(cause) => Err(Error::Seal { method, cause }),
    }
}

fn unknown(kind: &str) -> Error {
    Error::Method(format!("unknown method type \"{kind}\""))
}
