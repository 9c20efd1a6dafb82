//! Describes how a key is derived.

use keyhost_policy::limits::with_commas;
use keyhost_secrets::crypto::kdf::Algorithm;
use keyhost_secrets::shown_text;

use super::{Keyring, Made, RingKey};

/// A component can nest operations without end, so descriptions are cut off.
const MAXIMUM_EXPLAINED: u32 = 200;

impl Keyring {
    /// How a key is made, for people.
    pub(crate) fn explain(&self, key: RingKey) -> String {
        self.explain_entry(key.0, &mut { MAXIMUM_EXPLAINED })
    }

    fn explain_entry(&self, entry: usize, left: &mut u32) -> String {
        let Some(less) = left.checked_sub(1) else {
            return "…".to_owned();
        };
        *left = less;
        match &self.entries[entry].made {
            Made::Given(_, name) | Made::Passphrase(_, name) => name.clone(),
            Made::Concealed(_) => "bytes that the component chose".to_owned(),
            Made::Xor(a, b) => format!(
                "the XOR of {} and {}",
                self.explain_entry(*a, left),
                self.explain_entry(*b, left)
            ),
            Made::Derived(input, kdf) => {
                let input = self.explain_entry(*input, left);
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
            let info = shown_text::fit(&String::from_utf8_lossy(info));
            format!("HKDF-{}, info {info:?}", hash.name())
        }
        other => format!("{other:?}"),
    }
}
