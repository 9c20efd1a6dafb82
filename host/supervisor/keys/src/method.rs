//! Encrypts and decrypts data with a `method` of the `encryption` block.

mod external;

use keyhost_config::Config;
use keyhost_config::decode::KeySource;
use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::NamedMethod;
use keyhost_providers::metadata::{StoredMetadata, listed};
use keyhost_providers::output::{DecryptionKey, Output, Recovery};
use keyhost_sandbox::plugins::error::{CallError, ErrorKind};
use keyhost_secrets::crypto::{CryptoError, aead};
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::secret::Secret;

use super::key_provider::KeyProviders;
use crate::error::{Error, Result};

pub use external::read_external_answer;

/// Decrypts `data`. On failure, `data` is unchanged, so that another method can be tried.
pub fn open(
    config: &Config,
    method: &Method,
    data: &mut Vec<u8>,
    find: KeyLookup<'_>,
) -> Result<Secret> {
    let key = |source| stored_key(config, source, find);
    match method {
        Method::Unencrypted => Err(Error::Method("the data is encrypted".into())),
        Method::Unknown(kind) => Err(unknown(kind)),
        Method::AesGcm { keys, aad } => open_aes_gcm(data, aad, || key(keys)),
        Method::External(external) => {
            let key = external.keys.as_ref().map(key).transpose()?;
            let key = key.as_ref().map(|(key, _)| key);
            external::run(&external.decrypt_command, key, data).map_err(Error::Method)
        }
    }
}

/// Encrypts data. A ciphertext that would not decrypt again is an error, because the data would be
/// lost.
pub fn seal(
    NamedMethod { address, method }: &NamedMethod,
    plaintext: Secret,
    new_key: &NewKey,
) -> Result<Vec<u8>> {
    let sealed = match method {
        Method::Unencrypted => {
            return Err(Error::Method("this method does not encrypt".into()));
        }
        Method::Unknown(kind) => return Err(unknown(kind)),
        Method::AesGcm { aad, .. } => seal_aes_gcm(plaintext, new_key, aad),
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
    Error::Method(message!("unknown method type \"{kind}\""))
}

/// A new key for encrypting a single file.
#[derive(Default)]
pub struct NewKey {
    /// The encryption key, or `None` if the method takes no key.
    key: Option<Secret>,
    /// The key that a reader of the file will get, if there is one.
    decryption_key: Option<Secret>,
    pub(crate) metadata: StoredMetadata,
}

/// For a key that is known to be recoverable.
impl From<&Output> for NewKey {
    fn from(output: &Output) -> Self {
        let key = Some(output.keys.encryption_key.clone());
        Self {
            decryption_key: key.clone(),
            key,
            metadata: output.metadata.clone(),
        }
    }
}

/// Obtains a new key, if the method takes one.
pub(crate) fn new_key(source: Option<&KeySource>, providers: &KeyProviders<'_>) -> Result<NewKey> {
    Ok(match source {
        None => NewKey::default(),
        Some(KeySource::Literal(pair)) => NewKey {
            key: Some(pair.encryption_key.clone()),
            decryption_key: pair.decryption_key.clone(),
            metadata: StoredMetadata::new(),
        },
        Some(KeySource::Provider(address)) => {
            let (output, recovery) = providers.file_key(address)?.even_if_encrypt_only();
            let key = output.keys.encryption_key;
            NewKey {
                decryption_key: match recovery {
                    Recovery::Verified | Recovery::Denied(_) => Some(key.clone()),
                    Recovery::OneWay(_) => None,
                },
                key: Some(key),
                metadata: output.metadata,
            }
        }
    })
}

/// Looks up a key provider's key for existing data.
pub(crate) type KeyLookup<'a> = &'a dyn Fn(&Address) -> Result<DecryptionKey>;

/// Returns the key for existing data, and a description of it for error messages.
fn stored_key(
    config: &Config,
    source: &KeySource,
    find: KeyLookup<'_>,
) -> Result<(Secret, String)> {
    match source {
        KeySource::Literal(pair) => {
            let key = pair
                .decryption_key
                .clone()
                .ok_or_else(|| Error::Method("the literal keys have no decryption_key".into()))?;
            Ok((key, "the literal key".to_owned()))
        }
        KeySource::Provider(address) => {
            let other_releases = other_releases(config, address);
            let found =
                find(address).map_err(|error| with_metadata_causes(error, &other_releases))?;

            let mut name = format!("the key of {address}");
            if !found.metadata_keys.is_empty() {
                name += &format!(" (metadata {})", listed(&found.metadata_keys));
            }
            let description = message!("{name}", causes = other_releases);
            Ok((found.key, description.to_string()))
        }
    }
}

/// A possible cause of an error for each component of a chain that is not bundled. Stored data does
/// not record a component's release, so this cause looks like a wrong key or damaged metadata.
fn other_releases(config: &Config, address: &Address) -> Vec<String> {
    let chain = config.providers_behind(address);
    config
        .components()
        .filter(|component| component.official.is_none())
        .map(|component| &component.name)
        .filter(|name| chain.iter().any(|provider| provider.kind() == *name))
        .map(|name| {
            format!(
                "if another release of the component \"{name}\" wrote the data, pin that release"
            )
        })
        .collect()
}

/// Adds `causes` to an error with which a provider refuses stored metadata.
fn with_metadata_causes(mut error: Error, causes: &[String]) -> Error {
    match &mut error {
        Error::Call {
            cause:
                CallError::Guest {
                    kind: ErrorKind::InvalidMetadata,
                    message,
                },
            ..
        } => *message = Message::new(&message).causes(causes).to_string(),
        Error::Native {
            cause: keyhost_providers::native::Error::Metadata(message),
            ..
        } => *message = message.clone().causes(causes),
        _ => {}
    }
    error
}

/// Decrypts `data`. `key` returns the key and a description of it for error messages.
fn open_aes_gcm(
    data: &mut Vec<u8>,
    aad: &[u8],
    key: impl FnOnce() -> Result<(Secret, String)>,
) -> Result<Secret> {
    // Check the length first, to avoid a needless key derivation.
    let length = data.len();
    let minimum = aead::OVERHEAD;
    if length < minimum {
        return Err(Error::Method(message!(
            "the encrypted data is too short: {length} bytes, but the minimum is {minimum}",
            help = "the file is damaged; restore it from a backup"
        )));
    }

    let (key, name) = key()?;
    aead::open_in_place(&key, data, aad).map_err(|error| {
        Error::Method(match error {
            CryptoError::AuthenticationFailed => {
                message!("wrong passphrase, key or aad, or changed data; tried {name}")
            }
            other => other.explain(),
        })
    })?;
    Ok(Secret::new(std::mem::take(data)))
}

/// Encrypts `plaintext`. Returns `None` if the decryption key is missing or differs from the
/// encryption key, because the result could then not be decrypted.
fn seal_aes_gcm(
    plaintext: Secret,
    new_key: &NewKey,
    aad: &[u8],
) -> std::result::Result<Option<Vec<u8>>, Message> {
    let Some(key) = &new_key.key else {
        return Ok(None);
    };
    if new_key.decryption_key.as_ref() != Some(key) {
        return Ok(None);
    }

    aead::seal_in_place(key, plaintext.into_bytes(), aad)
        .map(Some)
        .map_err(|cause| cause.explain())
}
