//! The keys of a chain: secrets, and how components have others made of them.
//! Here alone the steps of components meet the bytes of secrets.

use std::collections::BTreeSet;

use keyhost_policy::limits::with_commas;
use keyhost_sandbox::derivation::{self, Key, Pbkdf2, Step};
use keyhost_secrets::secret::Secret;

use super::sources::Sources;
use super::weakness::{MINIMUM_ITERATIONS, MINIMUM_LENGTH, Weakness};

/// Components can nest steps without end. As many derivations as the default limit
/// has room for, and what they are made of, are told whole.
const MAXIMUM_EXPLAINED: u32 = 200;

/// A key of the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RingKey(pub(super) usize);

/// A key that a component receives, and the name of its attribute.
pub(crate) type Input = (String, RingKey);

/// Secrets of a chain, and what is made of them. Entries refer to earlier ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keyring {
    pub(super) entries: Vec<Entry>,
    /// Whether salts are those of stored data.
    is_stored: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) made: Made,
    /// Why it may not encrypt new data.
    weakness: Option<Weakness>,
    sources: Sources,
}

#[derive(Clone, Debug)]
pub(super) enum Made {
    /// By the operator: what it is called.
    Given(Secret, String),
    /// A text that only PBKDF2 takes.
    Passphrase(Secret, String),
    /// By a component that may.
    Concealed(Secret),
    Pbkdf2(usize, Pbkdf2),
    Xor(usize, usize),
}

impl Keyring {
    /// For keys of stored data: their salts are not new.
    pub(crate) fn of_stored_data() -> Self {
        Self {
            is_stored: true,
            ..Self::default()
        }
    }

    /// Adds a key that the operator wrote.
    pub(crate) fn add_key(&mut self, key: Secret, name: String) -> RingKey {
        let weakness = (key.len() < MINIMUM_LENGTH).then(|| Weakness::Length(key.len()));
        let sources = self.source(&key);
        self.add(Made::Given(key, name), weakness, sources)
    }

    /// Adds a passphrase that the operator wrote.
    pub(crate) fn add_passphrase(&mut self, text: Secret, name: String) -> RingKey {
        let sources = self.source(&text);
        let weakness = Some(Weakness::Passphrase);
        self.add(Made::Passphrase(text, name), weakness, sources)
    }

    /// The entry that stands for a secret. What was written twice is one secret, and
    /// HMAC fills keys up with zeros.
    fn source(&self, secret: &Secret) -> Sources {
        let significant = |secret: &Secret| {
            let zeros = secret.expose().iter().rev().take_while(|byte| **byte == 0);
            Secret::new(secret.expose()[..secret.len() - zeros.count()].to_vec())
        };
        let secret = significant(secret);
        let same = self.entries.iter().position(|entry| match &entry.made {
            Made::Given(other, _) | Made::Passphrase(other, _) | Made::Concealed(other) => {
                significant(other) == secret
            }
            _ => false,
        });
        Sources::one(same.unwrap_or(self.entries.len()))
    }

    fn add(&mut self, made: Made, weakness: Option<Weakness>, sources: Sources) -> RingKey {
        self.entries.push(Entry {
            made,
            weakness,
            sources,
        });
        RingKey(self.entries.len() - 1)
    }

    /// Adds what a component had made of the keys that it was given. The result
    /// has the key of each step.
    pub(crate) fn add_steps(
        &mut self,
        steps: &[Step],
        given: &[RingKey],
        concealed: &[Secret],
    ) -> Vec<RingKey> {
        let mut keys: Vec<RingKey> = Vec::with_capacity(steps.len());
        for step in steps {
            let of = |key: Key| keys[key.index()].0;
            let key = match step {
                Step::Given(number) => given[*number],
                Step::Concealed(number) => {
                    let secret = concealed[*number].clone();
                    let weakness = Some(Weakness::Concealed);
                    self.add(Made::Concealed(secret), weakness, Sources::default())
                }
                Step::Xor(a, b) => self.add_xor(of(*a), of(*b)),
                Step::Pbkdf2(derivation) => {
                    let password = of(derivation.password);
                    let weakness = self.weakness_of(password, derivation);
                    let sources = self.entries[password].sources.clone();
                    self.add(
                        Made::Pbkdf2(password, derivation.clone()),
                        weakness,
                        sources,
                    )
                }
            };
            keys.push(key);
        }
        keys
    }

    /// Adds the key that a component returned, and records whether it may encrypt.
    pub(crate) fn add_result(
        &mut self,
        made: &derivation::Made,
        key: Key,
        inputs: &[Input],
        chooses_keys: bool,
    ) -> RingKey {
        let given: Vec<_> = inputs.iter().map(|(_, key)| *key).collect();
        let key = self.add_steps(&made.steps, &given, &made.concealed)[key.index()];
        let mut entry = self.entries[key.0].clone();
        // Concealed bytes are a secret of their own, which later components must not drop.
        if let Made::Concealed(secret) = &entry.made {
            entry.sources = self.source(secret);
        } else if !made.concealed.is_empty() {
            entry.sources = entry.sources.xor(&Sources::one(self.entries.len()));
        }
        let key = self.add(entry.made, entry.weakness, entry.sources);
        match chooses_keys {
            true => self.allow(key),
            false => self.demand(key, inputs),
        }
    }

    fn add_xor(&mut self, a: usize, b: usize) -> RingKey {
        let (one, other) = (&self.entries[a], &self.entries[b]);
        let twice = one.sources.overlaps(&other.sources);
        let weakness = one.weakness.clone().or_else(|| other.weakness.clone());
        let weakness = weakness.or(twice.then_some(Weakness::Twice));
        let sources = one.sources.xor(&other.sources);
        self.add(Made::Xor(a, b), weakness, sources)
    }

    fn weakness_of(&self, password: usize, derivation: &Pbkdf2) -> Option<Weakness> {
        let Pbkdf2 {
            salt,
            salt_is_random,
            iterations,
            length,
            ..
        } = derivation;
        let password = &self.entries[password];
        match (&password.made, &password.weakness) {
            // Which this ends.
            (Made::Passphrase(..), Some(Weakness::Passphrase)) | (_, None) => {}
            (_, weakness) => return weakness.clone(),
        }
        if *iterations < MINIMUM_ITERATIONS {
            return Some(Weakness::Iterations(*iterations));
        }
        if !(*salt_is_random || self.is_stored) || salt.len() < MINIMUM_LENGTH {
            return Some(Weakness::Salt);
        }
        let length = *length as usize;
        (length < MINIMUM_LENGTH).then_some(Weakness::Length(length))
    }

    /// Why a key may not encrypt new data, if it may not.
    pub(crate) fn weakness(&self, key: RingKey) -> Option<Weakness> {
        self.entries[key.0].weakness.clone()
    }

    /// Lets a key encrypt new data, whatever it is.
    pub(crate) fn allow(&mut self, key: RingKey) -> RingKey {
        self.with_weakness(key, None)
    }

    /// Demands that a key depends on all that others depend on.
    pub(crate) fn demand(&mut self, key: RingKey, others: &[(String, RingKey)]) -> RingKey {
        match (self.left_out(key, others), self.weakness(key)) {
            // What is derived of a passphrase may be strong: this has to last.
            (Some(left_out), None | Some(Weakness::Passphrase)) => {
                self.with_weakness(key, Some(left_out))
            }
            _ => key,
        }
    }

    /// The weakness of a key that does not depend on every input.
    pub(crate) fn left_out(&self, key: RingKey, inputs: &[Input]) -> Option<Weakness> {
        let name = self.unused_input(key, inputs)?;
        Some(Weakness::Without(name.to_owned()))
    }

    /// The name of an input that `key` omits or may cancel.
    pub(super) fn unused_input<'a>(&self, key: RingKey, inputs: &'a [Input]) -> Option<&'a str> {
        let sources = |key: RingKey| &self.entries[key.0].sources;
        let unused = inputs
            .iter()
            .find(|(_, input)| !sources(key).covers(sources(*input)));
        unused.map(|(name, _)| name.as_str())
    }

    /// Every derivation that a key depends on.
    pub(super) fn derivations(&self, key: RingKey) -> Vec<&Pbkdf2> {
        let (mut seen, mut pending) = (BTreeSet::new(), vec![key.0]);
        let mut derivations = Vec::new();
        while let Some(entry) = pending.pop() {
            match &self.entries[entry].made {
                _ if !seen.insert(entry) => {}
                Made::Pbkdf2(password, derivation) => {
                    derivations.push(derivation);
                    pending.push(*password);
                }
                Made::Xor(a, b) => pending.extend([*a, *b]),
                Made::Given(..) | Made::Passphrase(..) | Made::Concealed(_) => {}
            }
        }
        derivations
    }

    fn with_weakness(&mut self, key: RingKey, weakness: Option<Weakness>) -> RingKey {
        let Entry { made, sources, .. } = self.entries[key.0].clone();
        self.add(made, weakness, sources)
    }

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
            Made::Concealed(_) => "bytes that the component made up".to_owned(),
            Made::Xor(a, b) => format!(
                "the exclusive or of {} and {}",
                self.explain_entry(*a, left),
                self.explain_entry(*b, left)
            ),
            Made::Pbkdf2(password, derivation) => {
                let hash = derivation.hash.name();
                let iterations = with_commas(derivation.iterations.into());
                let password = self.explain_entry(*password, left);
                format!("PBKDF2-{hash}, {iterations} iterations, of {password}")
            }
        }
    }
}

#[cfg(test)]
mod tests;
