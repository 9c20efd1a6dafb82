//! The derivations that a component requested in one call. The host computes them afterwards.
//!
//! [`Made`] holds the same derivations, but PBKDF2 is the only KDF that its key steps can express.

use std::collections::HashSet;
use std::sync::Arc;

use keyhost_secrets::crypto::kdf::{Algorithm, Kdf};
use keyhost_secrets::secret::Secret;

use crate::derivation::{Key, Made, Pbkdf2, Step, TextStep};

/// Computes a key during a call, for a component with the `secrets` grant.
pub type RevealKey = Arc<dyn Fn(&Recipe, Key) -> Result<Secret, RevealError> + Send + Sync>;

/// The error of a callback that computes a key. Create one with `RevealError::msg`.
///
/// Use this name instead of depending on Wasmtime, whose version can change in any release.
pub type RevealError = wasmtime::Error;

/// How one key is computed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Operation {
    /// The component's input with this index.
    Given(usize),
    /// The entry of [`Recipe::concealed`] with this index.
    Concealed(usize),
    /// The bitwise XOR.
    Xor(Key, Key),
    /// A key derivation.
    Derive {
        /// The secret input.
        input: Key,
        /// The public parameters.
        kdf: Kdf,
        /// Whether the salt is the unmodified output of `random-bytes` from this call.
        salt_is_random: bool,
    },
}

/// The operations that compute the keys of one call.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Recipe {
    /// One operation per key, indexed by [`Key::index`]. An operation refers only to the keys of
    /// earlier operations.
    pub operations: Vec<Operation>,
    /// The bytes that the component passed to `conceal-key` or `conceal-text`.
    pub concealed: Vec<Secret>,
}

impl Recipe {
    /// Appends an operation, and returns its key.
    pub fn add(&mut self, operation: Operation) -> Key {
        self.operations.push(operation);
        Key(self.operations.len() - 1)
    }

    /// The approximate memory that the recipe holds, in bytes.
    pub fn size(&self) -> usize {
        let operations = self.operations.iter().map(|operation| match operation {
            Operation::Derive { kdf, .. } => size_of::<Operation>() + kdf.size(),
            _ => size_of::<Operation>(),
        });
        operations
            .chain(self.concealed.iter().map(Secret::len))
            .sum()
    }

    /// The cost of computing a key, which counts against the `key_derivation` limit.
    pub(crate) fn work(&self, key: Key) -> u64 {
        let mut pending = vec![key];
        let mut seen = HashSet::new();
        let mut work: u64 = 0;
        while let Some(key) = pending.pop() {
            if !seen.insert(key) {
                continue;
            }

            match &self.operations[key.index()] {
                Operation::Derive { input, kdf, .. } => {
                    work = work.saturating_add(kdf.work());
                    pending.push(*input);
                }
                Operation::Xor(a, b) => pending.extend([*a, *b]),
                Operation::Given(_) | Operation::Concealed(_) => {}
            }
        }

        work
    }

    pub(crate) fn into_made(self, texts: Vec<TextStep>) -> wasmtime::Result<Made> {
        let steps = self.operations.into_iter().map(Operation::into_step);
        Ok(Made {
            steps: steps.collect::<wasmtime::Result<_>>()?,
            texts,
            concealed: self.concealed,
        })
    }
}

impl Operation {
    fn into_step(self) -> wasmtime::Result<Step> {
        Ok(match self {
            Self::Given(index) => Step::Given(index),
            Self::Concealed(index) => Step::Concealed(index),
            Self::Xor(a, b) => Step::Xor(a, b),
            Self::Derive {
                input,
                kdf,
                salt_is_random,
            } => {
                let Algorithm::Pbkdf2 { iterations, hash } = kdf.algorithm else {
                    wasmtime::bail!("Argon2id and HKDF require `Component::provide_recipe`");
                };
                Step::Pbkdf2(Pbkdf2 {
                    password: input,
                    salt: kdf.salt,
                    salt_is_random,
                    iterations,
                    length: kdf.length,
                    hash,
                })
            }
        })
    }
}

impl From<&Made> for Recipe {
    fn from(made: &Made) -> Self {
        let operations = made.steps.iter().map(|step| match step {
            Step::Given(index) => Operation::Given(*index),
            Step::Concealed(index) => Operation::Concealed(*index),
            Step::Xor(a, b) => Operation::Xor(*a, *b),
            Step::Pbkdf2(step) => {
                let algorithm = Algorithm::Pbkdf2 {
                    iterations: step.iterations,
                    hash: step.hash,
                };
                Operation::Derive {
                    input: step.password,
                    kdf: Kdf::new(algorithm, step.salt.clone(), step.length),
                    salt_is_random: step.salt_is_random,
                }
            }
        });

        Self {
            operations: operations.collect(),
            concealed: made.concealed.clone(),
        }
    }
}
