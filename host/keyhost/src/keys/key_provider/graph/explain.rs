//! Describes how a key is derived.

use keyhost_policy::limits::with_commas;
use keyhost_secrets::crypto::kdf::Algorithm;
use keyhost_secrets::shown_text;

use super::{DerivationGraph, KeyHandle, Origin};

/// The maximum number of entries in a description, since a component can nest operations deeply.
const MAXIMUM_ENTRIES: u32 = 200;

impl DerivationGraph {
    /// Describes a key's derivation for the user.
    pub(crate) fn explain(&self, key: KeyHandle) -> String {
        self.explain_entry(key.0, &mut { MAXIMUM_ENTRIES })
    }

    fn explain_entry(&self, entry: usize, budget: &mut u32) -> String {
        let Some(remaining) = budget.checked_sub(1) else {
            return "…".to_owned();
        };
        *budget = remaining;
        match &self.entries[entry].origin {
            Origin::Given(_, name) | Origin::Passphrase(_, name) => name.clone(),
            Origin::Concealed(_) => "bytes that the component chose".to_owned(),
            Origin::Xor(a, b) => format!(
                "the XOR of {} and {}",
                self.explain_entry(*a, budget),
                self.explain_entry(*b, budget)
            ),
            Origin::Derived(input, kdf) => {
                let input = self.explain_entry(*input, budget);
                format!("{}, of {input}", describe(&kdf.algorithm))
            }
        }
    }
}

fn describe(algorithm: &Algorithm) -> String {
    match algorithm {
        Algorithm::Pbkdf2 { iterations, hash } => {
            let iterations = with_commas((*iterations).into());
            format!("PBKDF2-{}, {iterations} iterations", hash.name())
        }
        Algorithm::Argon2id {
            memory_kib,
            iterations,
            parallelism,
        } => {
            let memory = with_commas((*memory_kib).into());
            format!("Argon2id, {memory} KiB, t={iterations}, p={parallelism}")
        }
        Algorithm::Hkdf { info, hash } => {
            let info = shown_text::sanitize(&String::from_utf8_lossy(info));
            format!("HKDF-{}, info {info:?}", hash.name())
        }
        other => format!("{other:?}"),
    }
}
