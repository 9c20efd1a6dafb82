//! PBKDF2-HMAC (RFC 8018, section 5.2), several derivations side by side.

mod prf;

use pbkdf2::pbkdf2;

use super::HashFunction;
use crate::secret::Secret;
use crate::threads;

/// One derivation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The password.
    pub password: Secret,
    /// The salt.
    pub salt: Vec<u8>,
    /// How often the pseudorandom function is applied, at least 1.
    pub iterations: u32,
    /// The length of the derived key in bytes, at least 1.
    pub key_length: u32,
    /// The hash function of the HMAC.
    pub hash: HashFunction,
}

/// The work of a derivation: iterations times output blocks, and as much as it
/// takes to hash a long salt.
pub fn work(salt: &[u8], iterations: u32, key_length: u32, hash: HashFunction) -> u64 {
    let blocks = u64::from(key_length).div_ceil(hash.output_length() as u64);
    let hashed = (salt.len() / hash.block_length()) as u64;
    u64::from(iterations)
        .saturating_add(hashed)
        .saturating_mul(blocks)
}

/// Derives the key of every job, in the order of the jobs, on as many threads as
/// the machine has processors.
pub fn derive(jobs: &[Job]) -> Vec<Secret> {
    threads::map_on_cores(jobs, |job| {
        let mut key = vec![0; job.key_length as usize];
        let password = job.password.expose();
        derive_into(password, &job.salt, job.iterations, job.hash, &mut key);
        Secret::new(key)
    })
}

pub(super) fn derive_into(
    password: &[u8],
    salt: &[u8],
    iterations: u32,
    hash: HashFunction,
    key: &mut [u8],
) {
    let derived = match hash {
        HashFunction::Sha256 => pbkdf2::<prf::Sha256>(password, salt, iterations, key),
        HashFunction::Sha512 => pbkdf2::<prf::Sha512>(password, salt, iterations, key),
    };
    derived.expect("the function takes keys of every length");
}

#[cfg(test)]
mod tests;
