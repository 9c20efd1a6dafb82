//! Prevents lockouts by recovering each new key from its metadata before it is used.

use std::sync::{Arc, Mutex};

use keyhost_config::decode::KeySource;
use keyhost_config::reference::Address;
use keyhost_native::Error::{AccessDenied, Failed};
use keyhost_secrets::message::{Explain, message};
use keyhost_secrets::secret::Secret;

use crate::error::{Error, Result};
use crate::keys::cache::lock;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::chain::{Chain, Evaluation, Strength};
use crate::keys::key_provider::graph::weakness::KeyError;
use crate::keys::key_provider::provider::{ProvidedKey, Request};

/// The outcome of a round trip in which no provider misbehaved.
pub(crate) enum Recovery {
    /// This user, with this configuration, recovered the key.
    Verified,
    /// A provider denied this user access to decryption. The rest of the chain was verified.
    Denied(Error),
    /// A literal key in the chain has no matching `decryption_key`.
    OneWay(Error),
}

/// Recovers `key` from its metadata, as a later process would. The caches hold only keys that were
/// really unwrapped or derived, so they cannot hide a failure.
pub(crate) fn check(
    providers: &KeyProviders<'_>,
    address: &Address,
    new: &Evaluation,
    key: &Secret,
) -> Result<Recovery> {
    let mut chain = providers.chain(address)?;
    let one_way = mirror_literal_keys(&mut chain);
    let request = Request::Stored(&new.metadata);
    let fingerprints = chain.fingerprints(&new.metadata);
    let denied = Mutex::new(None);
    let stored = chain.evaluate(request, Strength::Any, |node, inputs, graph| {
        let provide = || node.provider.provide(request, inputs, graph);
        // After a provider has denied access, or `mirror_literal_keys` has changed a key, the
        // inputs are assumed rather than recovered, so the response must not be cached.
        let response = match !inputs.is_empty() && (one_way.is_some() || lock(&denied).is_some()) {
            true => provide().map(Arc::new),
            false => providers.keys.response(node, &fingerprints, provide),
        };
        match (response, new.responses.get(&node.address)) {
            // This user has no permission to decrypt. Continue with the provider's response for the
            // new key, so that the rest of the chain is still checked.
            (
                Err(
                    error @ Error::Native {
                        cause: AccessDenied(_),
                        ..
                    },
                ),
                Some(original),
            ) => {
                *lock(&denied) = Some(error);
                Ok(Arc::clone(original))
            }
            (Ok(response), Some(original)) if differ(&response.key, &original.key) => {
                Err(Error::Native {
                    address: node.address.clone(),
                    cause: Failed("the provider returned a different key".to_owned()),
                })
            }
            (response, _) => response,
        }
    });
    let cause = match stored.and_then(|stored| stored.compute(&providers.keys.derived)) {
        Ok(recovered) if recovered == *key => {
            let denied = lock(&denied).take().map(Recovery::Denied);
            return Ok(one_way.or(denied).unwrap_or(Recovery::Verified));
        }
        Err(cause @ Error::Native { .. }) => return Err(Error::Unrecoverable(Box::new(cause))),
        Ok(_) => message!("the provider returned a different key"),
        Err(cause) => cause.explain(),
    };
    Err(Error::Contract {
        address: address.clone(),
        breach: message!(
            "the new key cannot be re-derived from its metadata",
            cause = cause
        )
        .to_string(),
    })
}

/// Sets the decryption key of every literal key pair to its encryption key. Returns
/// [`Recovery::OneWay`] if that changed a pair.
fn mirror_literal_keys(chain: &mut Chain<'_>) -> Option<Recovery> {
    let mut outcome = None;
    for node in chain.levels.iter_mut().flatten() {
        for (name, source) in &mut node.decoded.keys {
            if let KeySource::Literal(pair) = source
                && pair.decryption_key.as_ref() != Some(&pair.encryption_key)
            {
                pair.decryption_key = Some(pair.encryption_key.clone());
                outcome = Some(Recovery::OneWay(Error::Key {
                    address: node.address.clone(),
                    cause: KeyError::OneWay(name.clone()),
                }));
            }
        }
    }
    outcome
}

/// Whether both keys are given as bytes, and differ. Keys that are given as derivation steps are
/// not compared, because that would require deriving them.
fn differ(a: &ProvidedKey, b: &ProvidedKey) -> bool {
    use ProvidedKey::Bytes;
    matches!((a, b), (Bytes { key: a, .. }, Bytes { key: b, .. }) if a != b)
}
