//! Keeps the keys that other programs receive from becoming a cheap passphrase verifier.

use std::collections::BTreeMap;
use std::sync::Mutex;

use keyhost_sandbox::derivation::Pbkdf2;
use keyhost_secrets::sha256::Digest;

use super::cache::lock;
use super::metadata::MetadataError;
use super::weakness::MINIMUM_ITERATIONS;

/// Refuses derivations that cost less than those of a new key.
pub(super) fn check_cost(derivations: &[&Pbkdf2]) -> Result<(), MetadataError> {
    let fewest = derivations
        .iter()
        .map(|derivation| derivation.iterations)
        .min();
    match fewest {
        Some(iterations @ ..MINIMUM_ITERATIONS) => Err(MetadataError::Cheap(iterations)),
        _ => Ok(()),
    }
}

/// The iteration count with which each PBKDF2 salt was used.
///
/// XORing the keys for n, n + 1 and n + 2 iterations yields an HMAC's input and output, which
/// test a passphrase in one step. Entries are never evicted, and each costs a full derivation.
#[derive(Default)]
pub(super) struct Disclosed(Mutex<BTreeMap<Digest, u32>>);

impl Disclosed {
    /// Records the derivations, and refuses a known salt with another iteration count.
    pub(super) fn admit(&self, derivations: &[&Pbkdf2]) -> Result<(), MetadataError> {
        let mut counts = lock(&self.0);
        for Pbkdf2 {
            salt, iterations, ..
        } in derivations
        {
            if *counts.entry(Digest::of(salt)).or_insert(*iterations) != *iterations {
                return Err(MetadataError::ReusedSalt);
            }
        }
        Ok(())
    }
}
