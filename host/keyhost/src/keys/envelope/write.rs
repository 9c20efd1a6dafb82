//! Writes an envelope byte for byte as OpenTofu does.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::{Serialize, Serializer};
use serde_json::ser::{CompactFormatter, Formatter};

use super::contents::{Envelope, VERSION};
use super::encoding;

/// The size of the write buffer, in bytes. The buffer never holds secrets, so it is not wiped.
const BUFFER_SIZE: usize = 64 << 10;

/// The fields in OpenTofu's order.
#[derive(Serialize)]
struct SerializedEnvelope<'a> {
    #[serde(flatten)]
    identity: Option<SerializedIdentity<'a>>,
    meta: BTreeMap<&'a str, Base64<'a>>,
    encrypted_data: Base64<'a>,
    encryption_version: &'a str,
}

/// A missing serial is written as `null`, and a missing lineage as an empty string.
#[derive(Serialize)]
struct SerializedIdentity<'a> {
    serial: Option<i64>,
    lineage: &'a str,
}

/// Bytes for [`GoFormatter`] to encode.
struct Base64<'a>(&'a [u8]);

impl Serialize for Base64<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl Envelope {
    /// Writes the envelope.
    pub fn write(&self, writer: &mut dyn Write) -> io::Result<()> {
        let identity = self.identity.as_ref().map(|identity| SerializedIdentity {
            serial: identity.serial,
            lineage: &identity.lineage,
        });
        let entries = self.metadata.iter();
        let envelope = SerializedEnvelope {
            identity,
            meta: entries
                .map(|(key, text)| (key.as_str(), Base64(text.as_bytes())))
                .collect(),
            encrypted_data: Base64(&self.encrypted_data),
            encryption_version: VERSION,
        };
        let mut writer = io::BufWriter::with_capacity(BUFFER_SIZE, writer);
        let mut serializer = serde_json::Serializer::with_formatter(&mut writer, GoFormatter);
        envelope.serialize(&mut serializer)?;
        writer.flush()
    }
}

/// Formats JSON like Go's `encoding/json`, which OpenTofu uses: it writes bytes as base64, and
/// escapes the characters that are special in HTML or JavaScript.
struct GoFormatter;

impl Formatter for GoFormatter {
    fn write_byte_array<W>(&mut self, writer: &mut W, bytes: &[u8]) -> io::Result<()>
    where
        W: ?Sized + Write,
    {
        self.begin_string(writer)?;
        encoding::encode(bytes, writer)?;
        self.end_string(writer)
    }

    fn write_string_fragment<W>(&mut self, writer: &mut W, fragment: &str) -> io::Result<()>
    where
        W: ?Sized + Write,
    {
        let mut rest = fragment;
        let may_need_escape = |byte: u8| matches!(byte, b'<' | b'>' | b'&' | 0xe2);
        while let Some(position) = rest.bytes().position(may_need_escape) {
            let (before, from) = rest.split_at(position);
            CompactFormatter.write_string_fragment(writer, before)?;
            let mut after = from.chars();
            match after.next() {
                Some(character @ ('<' | '>' | '&' | '\u{2028}' | '\u{2029}')) => {
                    write!(writer, "\\u{:04x}", u32::from(character))?;
                }
                Some(other) => write!(writer, "{other}")?,
                None => {}
            }
            rest = after.as_str();
        }
        CompactFormatter.write_string_fragment(writer, rest)
    }
}

#[cfg(test)]
mod tests {
    use crate::keys::envelope::{Envelope, Identity};

    fn serialize(envelope: &Envelope) -> String {
        let mut bytes = Vec::new();
        envelope.write(&mut bytes).expect("written");
        String::from_utf8(bytes).expect("UTF-8")
    }

    #[test]
    fn strings_are_escaped_as_in_go() {
        let envelope = Envelope {
            identity: Some(Identity {
                serial: Some(-1),
                lineage: "<a>&\u{2028}\u{2029}\"\\\u{8}\u{c}\n\r\t\u{1}\u{7f}ü/".to_owned(),
            }),
            metadata: [
                ("b<".to_owned(), "{}".to_owned()),
                ("a".to_owned(), String::new()),
            ]
            .into(),
            encrypted_data: vec![0xfb, 0xff, 0xfe],
        };
        assert_eq!(
            serialize(&envelope),
            "{\"serial\":-1,\"lineage\":\"\\u003ca\\u003e\\u0026\\u2028\\u2029\\\"\\\\\\b\\f\\n\\r\\t\\u0001\u{7f}ü/\",\
             \"meta\":{\"a\":\"\",\"b\\u003c\":\"e30=\"},\"encrypted_data\":\"+//+\",\"encryption_version\":\"v0\"}"
        );
    }

    #[test]
    fn a_plan_is_written_without_serial_or_lineage() {
        let envelope = Envelope {
            identity: None,
            metadata: [].into(),
            encrypted_data: Vec::new(),
        };
        assert_eq!(
            serialize(&envelope),
            r#"{"meta":{},"encrypted_data":"","encryption_version":"v0"}"#
        );
    }
}
