//! Computes the bytes of keys from the derivation graph.

use keyhost_secrets::crypto::encoding;
use keyhost_secrets::crypto::kdf::Kdf;
use keyhost_secrets::secret::Secret;

use super::derived::{DerivedKeys, Job};
use super::graph::{DerivationGraph, KeyHandle, Origin};
use super::weakness::{KeyError, MINIMUM_LENGTH, stretches};

/// The keys computed so far, indexed by graph entry.
struct Computed(Vec<Option<Secret>>);

impl Computed {
    /// Returns the key of an entry. Dependencies are computed first, so an entry without a key must
    /// be a passphrase, which cannot be used as a key.
    fn key(&self, entry: usize) -> Result<&Secret, KeyError> {
        self.0[entry].as_ref().ok_or(KeyError::Passphrase)
    }
}

impl DerivationGraph {
    /// Computes a key, or returns a passphrase, for a component that has the `secrets` grant.
    pub(crate) fn reveal(&self, key: KeyHandle, derived: &DerivedKeys) -> Result<Secret, KeyError> {
        match &self.entries[key.0].origin {
            Origin::Passphrase(text, _) => Ok(text.clone()),
            _ => self.compute_key(key, derived),
        }
    }

    /// Computes a key and its dependencies. Independent derivations run in parallel.
    pub(crate) fn compute_key(
        &self,
        target: KeyHandle,
        derived: &DerivedKeys,
    ) -> Result<Secret, KeyError> {
        let mut computed = Computed(vec![None; self.entries.len()]);
        for level in self.levels(target) {
            let mut derivations = Vec::new();
            let mut jobs = Vec::new();
            for entry in &level {
                if let Origin::Derived(password, derivation) = &self.entries[*entry].origin {
                    jobs.push(self.job(*password, derivation, &computed)?);
                    derivations.push(*entry);
                }
            }
            for (entry, key) in derivations.into_iter().zip(derived.derive(&jobs)?) {
                computed.0[entry] = Some(key);
            }
            for entry in level {
                computed.0[entry] = match &self.entries[entry].origin {
                    Origin::Given(key, _) | Origin::Concealed(key) => Some(key.clone()),
                    Origin::Xor(a, b) => Some(xor(computed.key(*a)?, computed.key(*b)?)?),
                    Origin::Passphrase(..) | Origin::Derived(..) => continue,
                };
            }
        }
        computed.key(target.0).cloned()
    }

    /// Groups the graph indices of the key `target` and of its dependencies into levels, each in
    /// index order. A derivation depends only on earlier levels, but an XOR may also depend on its
    /// own level.
    fn levels(&self, target: KeyHandle) -> Vec<Vec<usize>> {
        let inputs = |entry: usize| match self.entries[entry].origin {
            Origin::Derived(password, _) => vec![password],
            Origin::Xor(a, b) => vec![a, b],
            _ => Vec::new(),
        };
        let mut needed = vec![false; target.0 + 1];
        needed[target.0] = true;
        for entry in (0..needed.len()).rev() {
            if needed[entry] {
                inputs(entry).iter().for_each(|input| needed[*input] = true);
            }
        }
        let mut level_of = vec![0; needed.len()];
        let mut levels: Vec<Vec<usize>> = Vec::new();
        for entry in (0..needed.len()).filter(|entry| needed[*entry]) {
            let input_level = inputs(entry).into_iter().map(|input| level_of[input]).max();
            let is_derived = matches!(self.entries[entry].origin, Origin::Derived(..));
            let level = input_level.unwrap_or(0) + usize::from(is_derived);
            level_of[entry] = level;
            levels.resize_with(levels.len().max(level + 1), Vec::new);
            levels[level].push(entry);
        }
        levels
    }

    fn job(&self, password: usize, kdf: &Kdf, computed: &Computed) -> Result<Job, KeyError> {
        let password = match &self.entries[password].origin {
            Origin::Passphrase(text, _) if stretches(kdf) => text,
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
