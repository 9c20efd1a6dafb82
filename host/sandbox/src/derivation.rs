//! How keys and secret texts are made, in a component's words: steps over keys that it
//! knows by number alone. No secret is within reach of what answers a component.

use keyhost_secrets::crypto::encoding::Encoding;
use keyhost_secrets::crypto::{HashFunction, pbkdf2};
use keyhost_secrets::secret::Secret;

/// A key of one call, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Key(pub(crate) usize);

/// How one key is made. Steps refer to earlier ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The key of this number among those that were given.
    Given(usize),
    /// PBKDF2-HMAC.
    Pbkdf2(Pbkdf2),
    /// The bitwise exclusive or.
    Xor(Key, Key),
    /// The bytes of this number among those that the component concealed.
    Concealed(usize),
}

/// The public parameters of a derivation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pbkdf2 {
    /// What the key is derived from.
    pub password: Key,
    /// The salt.
    pub salt: Vec<u8>,
    /// Whether the salt is a whole answer of `random-bytes` in this call.
    pub salt_is_random: bool,
    /// At least 1.
    pub iterations: u32,
    /// Of the key, in bytes; at least 1.
    pub length: u32,
    /// The hash function of the HMAC.
    pub hash: HashFunction,
}

impl Pbkdf2 {
    /// What it counts against the limit for key derivation.
    pub fn work(&self) -> u64 {
        pbkdf2::work(&self.salt, self.iterations, self.length, self.hash)
    }
}

/// A secret text of one call, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Text(pub(crate) usize);

/// How one secret text is made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TextStep {
    /// The HMAC of a message.
    Hmac {
        /// The key.
        key: Key,
        /// The message.
        message: Vec<u8>,
        /// The hash function.
        hash: HashFunction,
        /// How the digest is spelled.
        encoding: Encoding,
    },
    /// A subkey by HKDF-SHA-256.
    Hkdf {
        /// The key.
        key: Key,
        /// What the component put into `info`.
        info: Vec<u8>,
        /// In bytes.
        length: u32,
        /// How the subkey is spelled.
        encoding: Encoding,
    },
    /// Random bytes.
    Random {
        /// In bytes.
        length: u32,
        /// How they are spelled.
        encoding: Encoding,
    },
    /// The text of this number among those that the component concealed.
    Concealed(usize),
}

/// What a component had made in one call, for the host to compute.
#[derive(Clone, Debug, Default)]
pub struct Made {
    /// How keys are made.
    pub steps: Vec<Step>,
    /// How secret texts are made.
    pub texts: Vec<TextStep>,
    /// What the component concealed.
    pub concealed: Vec<Secret>,
}

impl Made {
    /// Adds a step, and gives the key that it makes.
    pub fn add(&mut self, step: Step) -> Key {
        self.steps.push(step);
        Key(self.steps.len() - 1)
    }
}

impl Key {
    /// Its place among the steps.
    pub fn index(self) -> usize {
        self.0
    }
}

impl Text {
    /// Its place among the steps of texts.
    pub fn index(self) -> usize {
        self.0
    }
}
