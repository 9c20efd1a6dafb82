//! Which keys may not encrypt new data, and which cannot be computed.

use keyhost_secrets::crypto::CryptoError;

/// The fewest bytes of a key that encrypts, of its salt, and of what keys are
/// derived from.
pub(super) const MINIMUM_LENGTH: usize = 16;

/// The fewest iterations by which a key that encrypts is derived: OpenTofu's own
/// minimum.
pub(super) const MINIMUM_ITERATIONS: u32 = 200_000;

/// Why somebody else could know a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Weakness {
    /// It is short.
    #[error("it has {0} bytes, and needs at least {MINIMUM_LENGTH}")]
    Length(usize),
    /// It is a passphrase.
    #[error("it is a passphrase, from which a key has to be derived")]
    Passphrase,
    /// It is derived by few iterations.
    #[error("it is derived with {0} iterations, and needs at least {MINIMUM_ITERATIONS}")]
    Iterations(u32),
    /// It is derived with a salt that was there before.
    #[error(
        "its salt must be a whole answer of `random-bytes` from this call, at least {MINIMUM_LENGTH} bytes"
    )]
    Salt,
    /// A component made the bytes.
    #[error("the component chose it, which requires the `choose_keys` grant")]
    Concealed,
    /// Two keys that are combined depend on the same secret.
    #[error("it uses a secret twice, which could cancel it out")]
    Twice,
    /// A secret that was given, by its attribute, is not in it: what is in it may be
    /// no secret.
    #[error("it does not depend on the attribute \"{0}\"")]
    Without(String),
}

/// Why a key or a secret text cannot be computed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// PBKDF2 of too little.
    #[error("it is derived from {0} bytes, and needs at least {MINIMUM_LENGTH}")]
    Password(usize),
    /// A passphrase in the place of a key.
    #[error("a passphrase stands in the place of a key: a key has to be derived from it")]
    Passphrase,
    /// Nothing to make a key for decryption of.
    #[error("a key that it is made of has no decryption key")]
    NoDecryptionKey,
    /// The exclusive or of keys of different lengths.
    #[error("cannot combine keys of {0} and {1} bytes: the lengths must be equal")]
    Lengths(usize, usize),
    /// The exclusive or of a key with itself.
    #[error("cannot combine two equal keys: the result is a key of zeros")]
    Zeros,
    /// A secret text of a key that somebody else could know.
    #[error("a secret text is made with a key that may not encrypt new data: {0}")]
    Weak(Weakness),
    /// An HMAC with a key that is shorter than the digest.
    #[error("an HMAC of {needed} bytes needs a key at least as long, not one of {found} bytes")]
    Hmac {
        /// In bytes.
        needed: usize,
        /// In bytes.
        found: usize,
    },
    /// The computation itself.
    #[error(transparent)]
    Crypto(#[from] CryptoError),
    /// A decryption key omits or cancels one of the component's inputs.
    #[error(
        "the decryption key does not depend on the attribute \"{0}\", so the data could be forged\nhelp: if you trust this data, grant the component `choose_keys` while you decrypt it"
    )]
    UnusedInput(String),
    /// A literal key pair cannot decrypt what it encrypts.
    #[error("the decryption_key of \"{0}\" is missing or differs from its encryption_key")]
    OneWay(String),
}
