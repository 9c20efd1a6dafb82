//! Bytes of a file → what they hold.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_secrets::secret::Secret;
use serde::Deserialize;
use serde::de::{Error, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use super::contents::{
    Contents, Envelope, EnvelopeError, Identity, Kind, MAXIMUM_METADATA_ENTRIES, VERSION, is_plan,
};
use super::encoding;
use crate::key_provider::metadata::StoredMetadata;

/// The fields of both, an envelope and a state in the clear. Whether serial and
/// lineage are there tells a state's envelope from a plan's.
#[derive(Default)]
struct Written<'a> {
    serial: Option<Option<i64>>,
    lineage: Option<Option<Text<'a>>>,
    meta: Option<Entries<'a>>,
    encrypted_data: Option<Data<'a>>,
    encryption_version: Option<Text<'a>>,
    /// Whether there is a plain state's own version.
    has_version: bool,
    /// Whether there is a field that only a state in the clear has. OpenTofu reads names in
    /// any case.
    has_plain_fields: bool,
}

impl<'a> Written<'a> {
    fn read(bytes: &'a [u8]) -> serde_json::Result<Self> {
        // The parser would copy a text to complain of it.
        if bytes.trim_ascii_start().starts_with(b"\"") {
            return Err(Error::custom("no object"));
        }
        serde_json::from_slice(bytes)
    }

    /// The identity of an unencrypted state, which was read from `bytes`.
    fn into_state(mut self, bytes: &[u8]) -> serde_json::Result<Identity> {
        // No base64 decoder is going to check this string.
        if self.encrypted_data.is_some() {
            serde_json::from_slice::<IgnoredAny>(bytes)?;
        }
        Ok(self.identity().unwrap_or_default())
    }

    /// Which state it is, where it says so.
    fn identity(&mut self) -> Option<Identity> {
        let (serial, lineage) = (self.serial.take(), self.lineage.take());
        (serial.is_some() || lineage.is_some()).then(|| Identity {
            serial: serial.flatten(),
            lineage: lineage
                .flatten()
                .map_or_else(String::new, |text| text.0.into_owned()),
        })
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Written<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(WrittenVisitor)
    }
}

struct WrittenVisitor;

impl<'de> Visitor<'de> for WrittenVisitor {
    type Value = Written<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut written = Written::default();
        while let Some(Text(name)) = fields.next_key()? {
            match &*name {
                "serial" => once(&mut written.serial, &mut fields)?,
                "lineage" => once(&mut written.lineage, &mut fields)?,
                "meta" => once(&mut written.meta, &mut fields)?,
                "encrypted_data" => {
                    if written
                        .encrypted_data
                        .replace(fields.next_value()?)
                        .is_some()
                    {
                        return Err(A::Error::custom("duplicate field"));
                    }
                }
                "encryption_version" => {
                    once(&mut written.encryption_version, &mut fields)?;
                }
                _ => {
                    fields.next_value::<IgnoredAny>()?;
                }
            }
            written.has_version |= name == "version";
            // As clients read names: `ſ` is an `s` to them.
            let upper = || name.chars().flat_map(char::to_uppercase);
            let mut plain = ["VERSION", "RESOURCES", "OUTPUTS", "MODULES"].into_iter();
            written.has_plain_fields |= plain.any(|plain| upper().eq(plain.chars()));
        }
        Ok(written)
    }
}

/// Reads a field that must be unique and at most [`MOST_COPIED`] bytes long.
fn once<'de, T: Deserialize<'de>, A: MapAccess<'de>>(
    place: &mut Option<T>,
    fields: &mut A,
) -> Result<(), A::Error> {
    let raw = fields.next_value::<&RawValue>()?.get();
    if place.is_some() || raw.len() > MOST_COPIED {
        return Err(A::Error::custom("twice, or too large"));
    }
    *place = Some(serde_json::from_str(raw).map_err(|_| A::Error::custom("another type"))?);
    Ok(())
}

/// The most that is copied of a file, in bytes: metadata, and texts that are escaped. What
/// OpenTofu writes is far smaller.
const MOST_COPIED: usize = 16 << 20;

/// A text that is copied only where it is escaped.
#[derive(Default)]
struct Text<'a>(Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Text<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = <&RawValue>::deserialize(deserializer)?.get();
        let inner = raw.strip_prefix('"').and_then(|raw| raw.strip_suffix('"'));
        match inner.ok_or_else(|| D::Error::custom("no text"))? {
            plain if !plain.contains('\\') => Ok(Self(plain.into())),
            escaped if escaped.len() > MOST_COPIED => Err(D::Error::custom("too large")),
            _ => serde_json::from_str(raw)
                .map(|text: String| Self(text.into()))
                .map_err(D::Error::custom),
        }
    }
}

/// The string in `encrypted_data`. The parser only looks for its end, because decoding it as base64
/// checks every byte.
#[derive(Default)]
struct Data<'a>(Cow<'a, [u8]>);

impl<'de: 'a, 'a> Deserialize<'de> for Data<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(DataVisitor)
    }
}

struct DataVisitor;

impl<'de> Visitor<'de> for DataVisitor {
    type Value = Data<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string")
    }

    fn visit_borrowed_bytes<E: Error>(self, bytes: &'de [u8]) -> Result<Data<'de>, E> {
        Ok(Data(bytes.into()))
    }

    fn visit_bytes<E: Error>(self, unescaped: &[u8]) -> Result<Data<'de>, E> {
        match unescaped.len() > MOST_COPIED {
            true => Err(E::custom("too large")),
            false => Ok(Data(unescaped.to_vec().into())),
        }
    }
}

/// The entries of `meta`, as many as are allowed.
#[derive(Default)]
struct Entries<'a>(Vec<(Text<'a>, Text<'a>)>);

impl<'de: 'a, 'a> Deserialize<'de> for Entries<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(EntriesVisitor)
    }
}

struct EntriesVisitor;

impl<'de> Visitor<'de> for EntriesVisitor {
    type Value = Entries<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("metadata by key")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Entries<'de>, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = map.next_entry::<Text<'_>, Text<'_>>()? {
            if entries.len() == MAXIMUM_METADATA_ENTRIES {
                return Err(A::Error::custom("too much metadata"));
            }
            entries.push(entry);
        }
        Ok(Entries(entries))
    }
}

/// A JSON file whose data is not decoded yet.
enum Parsed {
    State(Identity),
    Envelope {
        identity: Option<Identity>,
        metadata: StoredMetadata,
        data: EncodedData,
    },
}

enum EncodedData {
    /// Where it stands in the file.
    Within(Range<usize>),
    /// It was escaped, which OpenTofu never does.
    Unescaped(Vec<u8>),
}

impl Contents {
    /// Reads a file's bytes.
    pub fn of(bytes: Zeroizing<Vec<u8>>) -> Result<Self, EnvelopeError> {
        Ok(Self::with_identity(bytes)?.0)
    }

    /// Also returns the identity of an unencrypted state, so that encrypting it needs no second
    /// parse.
    #[doc(hidden)]
    pub fn with_identity(
        mut bytes: Zeroizing<Vec<u8>>,
    ) -> Result<(Self, Option<Identity>), EnvelopeError> {
        if bytes.trim_ascii().is_empty() {
            return Err(EnvelopeError::Empty);
        }
        if bytes.starts_with("\u{feff}".as_bytes()) {
            return Err(EnvelopeError::ByteOrderMark);
        }
        if let [0xff, 0xfe, _, 0, ..]
        | [0xfe, 0xff, 0, ..]
        | [b'{', 0, _, 0, ..]
        | [0, b'{', 0, ..] = bytes[..]
        {
            return Err(EnvelopeError::Utf16);
        }
        let parsed = (!is_plan(&bytes)).then(|| parse(&bytes)).transpose()?;
        let mut bytes = std::mem::take(&mut *bytes);
        let (identity, metadata, data) = match parsed {
            None => return Ok((Self::Plain(Kind::Plan, Secret::new(bytes)), None)),
            Some(Parsed::State(identity)) => {
                return Ok((Self::Plain(Kind::State, Secret::new(bytes)), Some(identity)));
            }
            Some(Parsed::Envelope {
                identity,
                metadata,
                data,
            }) => (identity, metadata, data),
        };
        let decoded = match data {
            EncodedData::Within(range) => {
                encoding::decode_in_place(&mut bytes, range).map(|()| bytes)
            }
            EncodedData::Unescaped(text) => STANDARD.decode(text).ok(),
        };
        let envelope = Envelope {
            identity,
            metadata,
            encrypted_data: decoded.ok_or_else(|| not_base64("encrypted_data"))?,
        };
        Ok((Self::Encrypted(envelope), None))
    }
}

impl Identity {
    /// What a state in the clear says of itself.
    ///
    /// # Errors
    /// [`EnvelopeError::Content`] for what is no JSON object, and for fields of
    /// another type.
    pub(crate) fn of_state(plaintext: &[u8]) -> Result<Self, EnvelopeError> {
        let identity = Written::read(plaintext).and_then(|written| written.into_state(plaintext));
        identity.map_err(|_| EnvelopeError::Content(Kind::State))
    }
}

/// Whether a file's bytes are nothing but an encrypted state or plan. Who only
/// says so, and has a state's fields beside it or less data than any encryption
/// makes, is in the clear. No key is needed, and nothing is authenticated.
pub fn is_encrypted(bytes: Zeroizing<Vec<u8>>) -> Result<bool, EnvelopeError> {
    match Contents::of(bytes) {
        Ok(Contents::Plain(..)) | Err(EnvelopeError::Mixed) => Ok(false),
        Ok(Contents::Encrypted(envelope)) => Ok(!envelope.is_hollow()),
        Err(error) => Err(error),
    }
}

fn parse(bytes: &[u8]) -> Result<Parsed, EnvelopeError> {
    let mut written = Written::read(bytes).map_err(malformed)?;
    let version = written.encryption_version.take().unwrap_or_default();
    if version.0.is_empty() {
        return match written.has_version {
            true => Ok(Parsed::State(written.into_state(bytes).map_err(malformed)?)),
            false => Err(EnvelopeError::NotAState),
        };
    }
    if version.0 != VERSION {
        return Err(EnvelopeError::Version);
    }
    if written.has_plain_fields {
        return Err(EnvelopeError::Mixed);
    }
    Ok(Parsed::Envelope {
        identity: written.identity(),
        metadata: metadata(written.meta.unwrap_or_default())?,
        data: match written.encrypted_data.unwrap_or_default().0 {
            Cow::Borrowed(text) => EncodedData::Within(place(bytes, text)),
            Cow::Owned(text) => EncodedData::Unescaped(text),
        },
    })
}

/// The parser's own message could quote an unencrypted state.
fn malformed(error: serde_json::Error) -> EnvelopeError {
    let kind = match error.classify() {
        serde_json::error::Category::Data => {
            "a field has the wrong type, appears twice or is too large"
        }
        _ => "invalid JSON",
    };
    EnvelopeError::Malformed(format!(
        "{kind} at line {} column {}",
        error.line(),
        error.column()
    ))
}

/// Where a text that was borrowed from bytes stands in them.
fn place(bytes: &[u8], text: &[u8]) -> Range<usize> {
    let start = (text.as_ptr() as usize).wrapping_sub(bytes.as_ptr() as usize);
    match start.checked_add(text.len()) {
        Some(end) if end <= bytes.len() => start..end,
        // The empty text of a field that is not there.
        _ => 0..0,
    }
}

fn metadata(entries: Entries<'_>) -> Result<StoredMetadata, EnvelopeError> {
    let mut metadata = StoredMetadata::new();
    for (key, text) in entries.0 {
        let bytes = decode("a meta entry", &text.0)?;
        let text = String::from_utf8(bytes)
            .map_err(|_| EnvelopeError::Malformed("a meta entry is not UTF-8".to_owned()))?;
        // Which of two would count differs between readers.
        if metadata.insert(key.0.into_owned(), text).is_some() {
            let twice = "a meta entry appears twice".to_owned();
            return Err(EnvelopeError::Malformed(twice));
        }
    }
    Ok(metadata)
}

fn decode(what: &str, text: &str) -> Result<Vec<u8>, EnvelopeError> {
    STANDARD.decode(text).map_err(|_| not_base64(what))
}

fn not_base64(what: &str) -> EnvelopeError {
    EnvelopeError::Malformed(format!("{what} is not standard base64"))
}

#[cfg(test)]
mod tests;
