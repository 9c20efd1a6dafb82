//! From what components decided to the bytes of keys.

use keyhost_secrets::crypto::encoding;
use keyhost_secrets::crypto::kdf::Kdf;
use keyhost_secrets::secret::Secret;

use super::derived::{DerivedKeys, Job};
use super::keyring::{Keyring, Made, RingKey};
use super::weakness::{KeyError, MINIMUM_LENGTH, stretches};

/// The keys of some entries.
struct Computed(Vec<Option<Secret>>);

impl Computed {
    /// Of what is needed, only passphrases are not there.
    fn key(&self, entry: usize) -> Result<&Secret, KeyError> {
        self.0[entry].as_ref().ok_or(KeyError::Passphrase)
    }
}

impl Keyring {
    /// Computes a key, or gives a passphrase, for a component that may see it.
    pub(crate) fn reveal(&self, key: RingKey, derived: &DerivedKeys) -> Result<Secret, KeyError> {
        match &self.entries[key.0].made {
            Made::Passphrase(text, _) => Ok(text.clone()),
            _ => self.compute_key(key, derived),
        }
    }

    /// Computes a key, and what it is made of. Derivations that do not need each other
    /// run side by side.
    pub(crate) fn compute_key(
        &self,
        wanted: RingKey,
        derived: &DerivedKeys,
    ) -> Result<Secret, KeyError> {
        let mut computed = Computed(vec![None; self.entries.len()]);
        for level in self.levels(wanted) {
            let mut derivations = Vec::new();
            let mut jobs = Vec::new();
            for entry in &level {
                if let Made::Derived(password, derivation) = &self.entries[*entry].made {
                    jobs.push(self.job(*password, derivation, &computed)?);
                    derivations.push(*entry);
                }
            }
            for (entry, key) in derivations.into_iter().zip(derived.derive(&jobs)?) {
                computed.0[entry] = Some(key);
            }
            for entry in level {
                computed.0[entry] = match &self.entries[entry].made {
                    Made::Given(key, _) | Made::Concealed(key) => Some(key.clone()),
                    Made::Xor(a, b) => Some(xor(computed.key(*a)?, computed.key(*b)?)?),
                    Made::Passphrase(..) | Made::Derived(..) => continue,
                };
            }
        }
        computed.key(wanted.0).cloned()
    }

    /// The entries that are needed for a key, in the order of their numbers;
    /// each level has those derivations that need only the levels before.
    fn levels(&self, wanted: RingKey) -> Vec<Vec<usize>> {
        let parts = |entry: usize| match self.entries[entry].made {
            Made::Derived(password, _) => vec![password],
            Made::Xor(a, b) => vec![a, b],
            _ => Vec::new(),
        };
        let mut needed = vec![false; wanted.0 + 1];
        needed[wanted.0] = true;
        for entry in (0..needed.len()).rev() {
            if needed[entry] {
                parts(entry).iter().for_each(|part| needed[*part] = true);
            }
        }
        let mut level_of = vec![0; needed.len()];
        let mut levels: Vec<Vec<usize>> = Vec::new();
        for entry in (0..needed.len()).filter(|entry| needed[*entry]) {
            let below = parts(entry).into_iter().map(|part| level_of[part]).max();
            let is_derived = matches!(self.entries[entry].made, Made::Derived(..));
            let level = below.unwrap_or(0) + usize::from(is_derived);
            level_of[entry] = level;
            levels.resize_with(levels.len().max(level + 1), Vec::new);
            levels[level].push(entry);
        }
        levels
    }

    fn job(&self, password: usize, kdf: &Kdf, computed: &Computed) -> Result<Job, KeyError> {
        let password = match &self.entries[password].made {
            Made::Passphrase(text, _) if stretches(kdf) => text,
            _ => computed.key(password)?,
        };
        if password.len() < MINIMUM_LENGTH {
            return Err(KeyError::Password(password.len()));
        }
        Ok((kdf.clone(), password.clone()))
    }
}

fn xor(a: &Secret, b: &Secret) -> Result<Secret, KeyError> {
    let combined = encoding::xor(a, b).map_err(|_| KeyError::Lengths(a.len(), b.len()))?;
    if a == b {
        return Err(KeyError::Zeros);
    }
    Ok(combined)
}
