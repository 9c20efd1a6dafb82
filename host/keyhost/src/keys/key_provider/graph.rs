//! The derivation graph of a chain of key providers: its secrets, and the operations that
//! components apply to them. A component only requests these operations, as a `Recipe`.
//! Only this graph applies them to the bytes of secrets.

mod explain;
pub(crate) mod outline;

use std::collections::BTreeSet;

use keyhost_sandbox::derivation::Key;
use keyhost_sandbox::recipe::{Operation, Recipe};
use keyhost_secrets::crypto::kdf::Kdf;
use keyhost_secrets::secret::Secret;

use super::sources::Sources;
use super::weakness::{MINIMUM_LENGTH, Weakness, stretches};

/// A handle to a key: the index of its entry in a [`DerivationGraph`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyHandle(pub(super) usize);

/// A key that a component receives, and the name of its attribute.
pub(crate) type Input = (String, KeyHandle);

/// A chain's secrets and the keys derived from them. Entries refer only to earlier entries.
#[derive(Clone, Debug, Default)]
pub(crate) struct DerivationGraph {
    pub(super) entries: Vec<Entry>,
    /// Whether the salts come from stored metadata.
    is_stored: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) origin: Origin,
    /// Why the key may not encrypt new data, or `None` if it may.
    weakness: Option<Weakness>,
    sources: Sources,
}

#[derive(Clone, Debug)]
pub(super) enum Origin {
    /// A key from the configuration or a native provider, and its description.
    Given(Secret, String),
    /// A passphrase and its description. Only PBKDF2 and Argon2id accept it as input.
    Passphrase(Secret, String),
    /// Bytes that a component chose.
    Concealed(Secret),
    Derived(usize, Kdf),
    Xor(usize, usize),
}

impl DerivationGraph {
    /// A derivation graph for the keys of stored data, whose salts need not be freshly generated.
    pub(crate) fn for_stored_data() -> Self {
        Self {
            is_stored: true,
            ..Self::default()
        }
    }

    /// Adds a key from the configuration or a native provider.
    pub(crate) fn add_key(&mut self, key: Secret, name: String) -> KeyHandle {
        let weakness = (key.len() < MINIMUM_LENGTH).then(|| Weakness::Length(key.len()));
        let sources = self.source(&key);
        self.add(Origin::Given(key, name), weakness, sources)
    }

    /// Adds a passphrase from the configuration.
    pub(crate) fn add_passphrase(&mut self, text: Secret, name: String) -> KeyHandle {
        let sources = self.source(&text);
        let weakness = Some(Weakness::Passphrase);
        self.add(Origin::Passphrase(text, name), weakness, sources)
    }

    /// Identifies a secret by the first entry that holds it, so that equal values count as one
    /// secret. Trailing zeros are ignored, because HMAC pads its key with zeros.
    fn source(&self, secret: &Secret) -> Sources {
        let trim_zeros = |secret: &Secret| {
            let zeros = secret.expose().iter().rev().take_while(|byte| **byte == 0);
            Secret::new(secret.expose()[..secret.len() - zeros.count()].to_vec())
        };
        let secret = trim_zeros(secret);
        let same = self.entries.iter().position(|entry| match &entry.origin {
            Origin::Given(other, _) | Origin::Passphrase(other, _) | Origin::Concealed(other) => {
                trim_zeros(other) == secret
            }
            _ => false,
        });
        Sources::one(same.unwrap_or(self.entries.len()))
    }

    fn add(&mut self, origin: Origin, weakness: Option<Weakness>, sources: Sources) -> KeyHandle {
        self.entries.push(Entry {
            origin,
            weakness,
            sources,
        });
        KeyHandle(self.entries.len() - 1)
    }

    /// Adds the operations of a component's recipe, and returns the resulting key of each
    /// operation.
    pub(crate) fn add_recipe(
        &mut self,
        recipe: &Recipe,
        input_keys: &[KeyHandle],
    ) -> Vec<KeyHandle> {
        let mut keys: Vec<KeyHandle> = Vec::with_capacity(recipe.operations.len());
        for operation in &recipe.operations {
            let entry_of = |key: &Key| keys[key.index()].0;
            let key = match operation {
                Operation::Given(index) => input_keys[*index],
                Operation::Concealed(index) => {
                    let origin = Origin::Concealed(recipe.concealed[*index].clone());
                    self.add(origin, Some(Weakness::Concealed), Sources::default())
                }
                Operation::Xor(a, b) => self.add_xor(entry_of(a), entry_of(b)),
                Operation::Derive {
                    input,
                    kdf,
                    salt_is_random,
                } => self.add_derived(entry_of(input), kdf, *salt_is_random),
                _ => unreachable!("the sandbox crate is pinned to this version"),
            };
            keys.push(key);
        }
        keys
    }

    /// Adds the key that a component returned, and records whether it may encrypt.
    pub(crate) fn add_result(
        &mut self,
        recipe: &Recipe,
        key: Key,
        inputs: &[Input],
        chooses_keys: bool,
    ) -> KeyHandle {
        let input_keys: Vec<_> = inputs.iter().map(|(_, key)| *key).collect();
        let key = self.add_recipe(recipe, &input_keys)[key.index()];
        let mut entry = self.entries[key.0].clone();
        // Bytes that the component chose count as a separate secret, so that the key of a later
        // component in the chain has to depend on them too.
        if let Origin::Concealed(secret) = &entry.origin {
            entry.sources = self.source(secret);
        } else if !recipe.concealed.is_empty() {
            entry.sources = entry.sources.xor(&Sources::one(self.entries.len()));
        }
        let key = self.add(entry.origin, entry.weakness, entry.sources);
        match chooses_keys {
            true => self.allow(key),
            false => self.require_all_inputs(key, inputs),
        }
    }

    fn add_xor(&mut self, a: usize, b: usize) -> KeyHandle {
        let (one, other) = (&self.entries[a], &self.entries[b]);
        let overlaps = one.sources.overlaps(&other.sources);
        let weakness = one.weakness.clone().or_else(|| other.weakness.clone());
        let weakness = weakness.or(overlaps.then_some(Weakness::Twice));
        let sources = one.sources.xor(&other.sources);
        self.add(Origin::Xor(a, b), weakness, sources)
    }

    fn add_derived(&mut self, input: usize, kdf: &Kdf, salt_is_random: bool) -> KeyHandle {
        let entry = &self.entries[input];
        let inherited = match (&entry.origin, &entry.weakness) {
            (Origin::Passphrase(..), Some(Weakness::Passphrase)) if stretches(kdf) => None,
            (_, weakness) => weakness.clone(),
        };
        let weakness = inherited
            .or_else(|| Weakness::of(kdf, salt_is_random || self.is_stored))
            .or_else(|| Weakness::of_rounding(kdf).filter(|_| !self.is_stored));
        let sources = entry.sources.clone();
        self.add(Origin::Derived(input, kdf.clone()), weakness, sources)
    }

    /// The weakness that forbids encrypting new data with `key`, if it has one.
    pub(crate) fn weakness(&self, key: KeyHandle) -> Option<Weakness> {
        self.entries[key.0].weakness.clone()
    }

    /// Returns a copy of `key` that is allowed to encrypt new data, even if `key` is weak.
    pub(crate) fn allow(&mut self, key: KeyHandle) -> KeyHandle {
        self.with_weakness(key, None)
    }

    /// Returns the key, marked as weak unless it depends on every secret of `inputs`.
    pub(crate) fn require_all_inputs(
        &mut self,
        key: KeyHandle,
        inputs: &[(String, KeyHandle)],
    ) -> KeyHandle {
        match (self.missing_input_weakness(key, inputs), self.weakness(key)) {
            // A later KDF would clear `Weakness::Passphrase`. Replace it with the missing-input
            // weakness, which derived keys inherit.
            (Some(weakness), None | Some(Weakness::Passphrase)) => {
                self.with_weakness(key, Some(weakness))
            }
            _ => key,
        }
    }

    /// Returns [`Weakness::Without`] if the key does not depend on every input.
    pub(crate) fn missing_input_weakness(
        &self,
        key: KeyHandle,
        inputs: &[Input],
    ) -> Option<Weakness> {
        let name = self.unused_input(key, inputs)?;
        Some(Weakness::Without(name.to_owned()))
    }

    /// The name of an input that `key` does not use, or that an XOR may have cancelled out.
    pub(super) fn unused_input<'a>(&self, key: KeyHandle, inputs: &'a [Input]) -> Option<&'a str> {
        let sources = |key: KeyHandle| &self.entries[key.0].sources;
        let unused = inputs
            .iter()
            .find(|(_, input)| !sources(key).covers(sources(*input)));
        unused.map(|(name, _)| name.as_str())
    }

    /// Every derivation that a key depends on.
    pub(super) fn derivations(&self, key: KeyHandle) -> Vec<&Kdf> {
        let (mut seen, mut pending) = (BTreeSet::new(), vec![key.0]);
        let mut derivations = Vec::new();
        while let Some(entry) = pending.pop() {
            match &self.entries[entry].origin {
                _ if !seen.insert(entry) => {}
                Origin::Derived(password, derivation) => {
                    derivations.push(derivation);
                    pending.push(*password);
                }
                Origin::Xor(a, b) => pending.extend([*a, *b]),
                Origin::Given(..) | Origin::Passphrase(..) | Origin::Concealed(_) => {}
            }
        }
        derivations
    }

    fn with_weakness(&mut self, key: KeyHandle, weakness: Option<Weakness>) -> KeyHandle {
        let Entry {
            origin, sources, ..
        } = self.entries[key.0].clone();
        self.add(origin, weakness, sources)
    }
}

#[cfg(test)]
mod tests;
