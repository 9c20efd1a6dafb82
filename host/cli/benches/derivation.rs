//! The host's PBKDF2 implementation, compared with the `pbkdf2` crate.

use divan::Bencher;
use keyhost_secrets::crypto::HashFunction;
use keyhost_secrets::crypto::kdf::{Algorithm, Kdf};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::threads;
use sha2::{Sha256, Sha512};

const ITERATIONS: u32 = 100_000;
const PASSWORD: &[u8] = b"correct-horse-battery-staple";
const SALT: &[u8] = b"a salt of 16 by.";

fn main() {
    divan::main();
}

fn job(hash: HashFunction, key_length: u32) -> Kdf {
    let algorithm = Algorithm::Pbkdf2 {
        iterations: ITERATIONS,
        hash,
    };
    Kdf::new(algorithm, SALT.to_vec(), key_length)
}

fn derive(jobs: &[Kdf]) -> Vec<Secret> {
    threads::map_on_cores(jobs, |kdf| kdf.derive(&PASSWORD.into()).expect("key"))
}

#[divan::bench(args = [HashFunction::Sha256, HashFunction::Sha512])]
fn one_key(hash: HashFunction) -> Vec<Secret> {
    derive(&[job(hash, 32)])
}

#[divan::bench(args = [HashFunction::Sha256, HashFunction::Sha512])]
fn two_keys(hash: HashFunction) -> Vec<Secret> {
    derive(&[job(hash, 32), job(hash, 32)])
}

#[divan::bench(args = [HashFunction::Sha256, HashFunction::Sha512])]
fn one_key_of_four_blocks(hash: HashFunction) -> Vec<Secret> {
    derive(&[job(hash, 4 * hash.output_length() as u32)])
}

#[divan::bench(args = [HashFunction::Sha256, HashFunction::Sha512])]
fn one_key_with_the_pbkdf2_crate(bencher: Bencher<'_, '_>, hash: HashFunction) {
    bencher.bench(|| {
        let mut key = [0; 32];
        match hash {
            HashFunction::Sha256 => {
                pbkdf2::pbkdf2_hmac::<Sha256>(PASSWORD, SALT, ITERATIONS, &mut key);
            }
            HashFunction::Sha512 => {
                pbkdf2::pbkdf2_hmac::<Sha512>(PASSWORD, SALT, ITERATIONS, &mut key);
            }
        }
        key
    });
}
