//! The steps that a component requests to derive keys and secret strings. The component knows keys
//! only by index, and the host functions that record the steps cannot access the secrets.

use keyhost_secrets::crypto::encoding::Encoding;
use keyhost_secrets::crypto::{HashFunction, pbkdf2};
use keyhost_secrets::secret::Secret;

/// The index of a key within one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Key(pub(crate) usize);

/// How one key is derived. A step refers only to the keys of earlier steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The component's input with this index.
    Given(usize),
    /// PBKDF2-HMAC.
    Pbkdf2(Pbkdf2),
    /// The bitwise XOR.
    Xor(Key, Key),
    /// The entry of [`Made::concealed`] with this index.
    Concealed(usize),
}

/// The parameters of a PBKDF2 derivation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pbkdf2 {
    /// The secret input.
    pub password: Key,
    /// The salt.
    pub salt: Vec<u8>,
    /// Whether the salt is the unmodified output of `random-bytes` from this call.
    pub salt_is_random: bool,
    /// The iteration count, at least 1.
    pub iterations: u32,
    /// The key length in bytes, at least 1.
    pub length: u32,
    /// The hash function of the HMAC.
    pub hash: HashFunction,
}

impl Pbkdf2 {
    /// The cost that counts against the `key_derivation` limit.
    pub fn work(&self) -> u64 {
        pbkdf2::work(&self.salt, self.iterations, self.length, self.hash)
    }
}

/// The index of a secret string within one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Text(pub(crate) usize);

/// How one secret string is computed.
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
        /// The encoding of the digest.
        encoding: Encoding,
    },
    /// A subkey derived with HKDF-SHA-256.
    Hkdf {
        /// The key.
        key: Key,
        /// The end of HKDF's `info`, which the component chooses. The host adds its own prefix.
        info: Vec<u8>,
        /// The length in bytes, before encoding.
        length: u32,
        /// The encoding of the subkey.
        encoding: Encoding,
    },
    /// Random bytes.
    Random {
        /// The length in bytes, before encoding.
        length: u32,
        /// The encoding of the bytes.
        encoding: Encoding,
    },
    /// The entry of [`Made::concealed`] with this index.
    Concealed(usize),
}

/// The steps that a component requested in one call, for the host to compute.
#[derive(Clone, Debug, Default)]
pub struct Made {
    /// One step per key.
    pub steps: Vec<Step>,
    /// One step per secret string.
    pub texts: Vec<TextStep>,
    /// The bytes that the component concealed.
    pub concealed: Vec<Secret>,
}

impl Made {
    /// Appends a step, and returns its key.
    pub fn add(&mut self, step: Step) -> Key {
        self.steps.push(step);
        Key(self.steps.len() - 1)
    }
}

impl Key {
    /// The index into [`Made::steps`].
    pub fn index(self) -> usize {
        self.0
    }
}

impl Text {
    /// The index into [`Made::texts`].
    pub fn index(self) -> usize {
        self.0
    }
}
