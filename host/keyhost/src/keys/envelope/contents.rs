//! The contents of a state or plan file, and the check that an envelope matches its plaintext.

use std::fmt;

use keyhost_secrets::crypto::aead;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::secret::Secret;

use crate::keys::key_provider::metadata::StoredMetadata;

/// The only version of the format.
pub const VERSION: &str = "v0";

/// The maximum number of entries in an envelope's `meta`.
pub(crate) const MAXIMUM_METADATA_ENTRIES: usize = 1_000;

/// The first bytes of a zip archive, and so of an unencrypted plan.
const ZIP_MAGIC: &[u8] = b"PK\x03\x04";

/// The kind of data that OpenTofu encrypts.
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

/// A state's serial and lineage. An envelope has an unencrypted, unauthenticated copy of them.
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
    /// The serial and lineage of the encrypted state. `None` for a plan.
    pub identity: Option<Identity>,
    /// The key providers' metadata.
    pub metadata: StoredMetadata,
    /// Nonce, ciphertext and tag.
    pub encrypted_data: Vec<u8>,
}

/// The parsed contents of a file. The data reuses the buffer that was read, instead of being
/// copied.
#[derive(Debug, PartialEq, Eq)]
pub enum Contents {
    /// An encrypted state or plan.
    Encrypted(Envelope),
    /// An unencrypted state or plan.
    Plain(Kind, Secret),
}

impl Contents {
    /// Whether this is a state or a plan. For an encrypted file, see [`Envelope::kind`].
    pub fn kind(&self) -> Kind {
        match self {
            Self::Encrypted(envelope) => envelope.kind(),
            Self::Plain(kind, _) => *kind,
        }
    }
}

/// A file is not a valid state, plan or envelope.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
#[non_exhaustive]
pub enum EnvelopeError {
    /// The file is not JSON, or has an invalid field.
    Malformed(String),
    /// The file is empty, or has only whitespace.
    Empty,
    /// The file starts with a UTF-8 byte order mark, which OpenTofu rejects.
    ByteOrderMark,
    /// The file is JSON, but neither a state nor an envelope.
    NotAState,
    /// An envelope also has fields of an unencrypted state. It is refused because clients disagree
    /// on which part to use.
    Mixed,
    /// The format version is not supported.
    Version,
    /// The named field of the envelope does not match the decrypted state.
    Mismatch(&'static str),
    /// The plaintext is not of the expected kind.
    Content(Kind),
    /// The file is UTF-16, as Windows PowerShell writes redirected output.
    Utf16,
}

impl Explain for EnvelopeError {
    fn explain(&self) -> Message {
        match self {
            Self::Malformed(cause) => message!(
                "the file is not a valid state",
                cause = Message::parse(cause)
            ),
            Self::Empty => message!("the file is empty"),
            Self::ByteOrderMark => message!(
                "the file starts with a byte order mark",
                help = "save it as UTF-8 without one"
            ),
            Self::NotAState => {
                message!("the file is neither an encrypted nor an unencrypted state")
            }
            Self::Mixed => message!(
                "the file has both encrypted data and plaintext state fields",
                help = "this can result from a merge; review both parts and remove one"
            ),
            Self::Version => message!("unsupported encryption_version; expected \"{VERSION}\""),
            Self::Mismatch(field) => message!(
                "the file's {field} does not match the encrypted state",
                help = "the file was modified after encryption; restore it from a backup"
            ),
            Self::Content(kind) => message!(
                "the file is not a {kind}",
                help = "check the path and --target"
            ),
            Self::Utf16 => message!(
                "the file is encoded as UTF-16",
                help = "convert it to UTF-8"
            ),
        }
    }
}

impl Envelope {
    /// A state if the envelope has a serial or lineage, and otherwise a plan.
    pub fn kind(&self) -> Kind {
        match self.identity {
            Some(_) => Kind::State,
            None => Kind::Plan,
        }
    }

    /// Whether the data is too short to hold a nonce and a tag.
    pub fn is_hollow(&self) -> bool {
        self.encrypted_data.len() < aead::OVERHEAD
    }

    /// Checks that the envelope matches its decrypted `plaintext`.
    ///
    /// # Errors
    /// [`EnvelopeError::Mismatch`] if the envelope was modified, and [`EnvelopeError::Content`] if
    /// the plaintext is not of this `kind`.
    pub fn verify(&self, plaintext: &[u8], kind: Kind) -> Result<(), EnvelopeError> {
        self.verified_identity(plaintext, kind).map(drop)
    }

    /// Like [`Envelope::verify`], and returns the identity of the decrypted state.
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
        let decrypted = Identity::of_state(plaintext)?;
        // Every release of OpenTofu writes both fields, so a missing field was removed later. It is
        // compared as zero or empty rather than skipped.
        let claimed = self.identity.clone().unwrap_or_default();
        if decrypted.serial.unwrap_or(0) != claimed.serial.unwrap_or(0) {
            return Err(EnvelopeError::Mismatch("serial"));
        }
        if decrypted.lineage != claimed.lineage {
            return Err(EnvelopeError::Mismatch("lineage"));
        }
        Ok(Some(decrypted))
    }
}

/// Whether `bytes` start like an unencrypted plan.
pub(crate) fn is_plan(bytes: &[u8]) -> bool {
    bytes.starts_with(ZIP_MAGIC)
}
