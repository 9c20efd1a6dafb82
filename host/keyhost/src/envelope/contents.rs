//! What a file can hold, and whether that fits together.

use std::fmt;

use keyhost_secrets::crypto::aead;
use keyhost_secrets::secret::Secret;

use crate::key_provider::metadata::StoredMetadata;

/// The only version of the format.
pub const VERSION: &str = "v0";

/// The most providers' metadata in one envelope.
pub(crate) const MAXIMUM_METADATA_ENTRIES: usize = 1_000;

/// How a zip archive, and so a plan, begins.
const ZIP_MAGIC: &[u8] = b"PK\x03\x04";

/// What OpenTofu encrypts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A state: JSON.
    State,
    /// A plan: a zip archive.
    Plan,
}

impl fmt::Display for Kind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::State => "state",
            Self::Plan => "plan",
        })
    }
}

/// What a state says of itself, in the clear and unauthenticated where it
/// stands in an envelope.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// The state's serial.
    pub serial: Option<i64>,
    /// The state's lineage; may be empty.
    pub lineage: String,
}

/// An encrypted state or plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// Which state is inside; plans' envelopes do not say.
    pub identity: Option<Identity>,
    /// The key providers' metadata.
    pub metadata: StoredMetadata,
    /// Nonce, ciphertext and tag.
    pub encrypted_data: Vec<u8>,
}

/// What a file holds. It stands in the buffer that was read, and is not copied.
#[derive(Debug, PartialEq, Eq)]
pub enum Contents {
    /// An encrypted state or plan.
    Encrypted(Envelope),
    /// A state or plan in the clear.
    Plain(Kind, Secret),
}

impl Contents {
    /// What it is or, as far as its envelope tells, what is inside.
    pub fn kind(&self) -> Kind {
        match self {
            Self::Encrypted(envelope) => envelope.kind(),
            Self::Plain(kind, _) => *kind,
        }
    }
}

/// A file is not what OpenTofu writes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EnvelopeError {
    /// Not JSON, or fields of the wrong type.
    #[error("the file is not a valid state\n  {0}")]
    Malformed(String),
    /// Nothing.
    #[error("the file is empty")]
    Empty,
    /// Text of another form than OpenTofu reads.
    #[error("the file starts with a byte order mark\nhelp: save it as UTF-8 without one")]
    ByteOrderMark,
    /// JSON of something else.
    #[error("the file is neither an encrypted nor an unencrypted state")]
    NotAState,
    /// An envelope with fields of a plain state: which of them counts differs between readers.
    #[error(
        "the file has both encrypted data and plaintext state fields\n\
         help: this can result from a merge; review both parts and remove one"
    )]
    Mixed,
    /// Another version of the format.
    #[error("unsupported encryption_version; expected \"{VERSION}\"")]
    Version,
    /// The state inside is another one than the envelope says.
    #[error(
        "the file's {0} does not match the encrypted state\n\
         help: the file was modified after encryption; restore it from a backup"
    )]
    Mismatch(&'static str),
    /// What is to be inside is something else.
    #[error("the file is not a {0}\nhelp: check the path and --target")]
    Content(Kind),
    /// Text as Windows PowerShell redirects it.
    #[error("the file is encoded as UTF-16\nhelp: convert it to UTF-8")]
    Utf16,
}

impl Envelope {
    /// Whether it says which state is inside: of plans' envelopes none does.
    pub fn kind(&self) -> Kind {
        match self.identity {
            Some(_) => Kind::State,
            None => Kind::Plan,
        }
    }

    /// Whether it has less data than any encryption makes.
    pub fn is_hollow(&self) -> bool {
        self.encrypted_data.len() < aead::OVERHEAD
    }

    /// Compares the envelope with the state or plan that was inside.
    ///
    /// # Errors
    /// [`EnvelopeError::Mismatch`]: somebody changed the envelope;
    /// [`EnvelopeError::Content`]: something else is inside.
    pub fn verify(&self, plaintext: &[u8], kind: Kind) -> Result<(), EnvelopeError> {
        self.verified_identity(plaintext, kind).map(drop)
    }

    /// Like [`Envelope::verify`], and returns the identity of the state inside.
    pub(crate) fn verified_identity(
        &self,
        plaintext: &[u8],
        kind: Kind,
    ) -> Result<Option<Identity>, EnvelopeError> {
        if kind == Kind::Plan {
            return is_plan(plaintext)
                .then_some(None)
                .ok_or(EnvelopeError::Content(kind));
        }
        let inside = Identity::of_state(plaintext)?;
        // Every release of OpenTofu writes both. One that is missing was taken away.
        let outside = self.identity.clone().unwrap_or_default();
        if inside.serial.unwrap_or(0) != outside.serial.unwrap_or(0) {
            return Err(EnvelopeError::Mismatch("serial"));
        }
        if inside.lineage != outside.lineage {
            return Err(EnvelopeError::Mismatch("lineage"));
        }
        Ok(Some(inside))
    }
}

/// Whether bytes begin as a plan in the clear does.
pub(crate) fn is_plan(bytes: &[u8]) -> bool {
    bytes.starts_with(ZIP_MAGIC)
}
