//! Checks that a provider keeps all bytes of a binary secret.
//!
//! A lossy conversion to text replaces each byte that is not UTF-8 by the same character, and so
//! discards nearly half of a random secret. A mock's secret is usually text, which hides that. So if the
//! service can send any bytes, two secrets that differ in one such byte must not give the same key.

use base64::prelude::{BASE64_STANDARD, Engine};
use http::header::CONTENT_TYPE;

use super::{Read, fetched};
use crate::check::Finding;
use crate::recording::{Place, Received};

/// Bytes that UTF-8 never has.
const NOT_TEXT: [u8; 2] = [0xfe, 0xff];

pub(super) fn check(read: &Read<'_>) -> Option<Finding> {
    let is_lossy = fetched::secrets(read)
        .iter()
        .any(|secret| loses_bytes(read, secret));

    is_lossy.then(|| {
        Finding::new(
            "a stored key, if the service's secret is binary",
            "another key for each secret, or an error; use the secret's bytes without converting them to text",
            "the same key for two secrets that differ in a byte that is not UTF-8",
        )
    })
}

fn loses_bytes(read: &Read<'_>, secret: &Received) -> bool {
    let Some((encoding, bytes)) = Encoding::of(read, secret) else {
        return false;
    };
    let with_middle_byte = |byte: u8| {
        let mut other = bytes.clone();
        other[bytes.len() / 2] = byte;
        read.replay_with(secret, &encoding.encode(other))
    };

    // A provider that does not use this byte at all gives the usual key for both.
    let [one, another] = NOT_TEXT.map(with_middle_byte);
    one.has_other_key(&read.usual) && another.key.is_ok() && !another.has_other_key(&one)
}

/// How a response holds a secret that may have any bytes.
enum Encoding {
    WholeBody,
    Base64,
}

impl Encoding {
    /// Also returns the secret's bytes. `None` if the service can only send text.
    fn of(read: &Read<'_>, secret: &Received) -> Option<(Self, Vec<u8>)> {
        if let Ok(decoded) = BASE64_STANDARD.decode(&secret.bytes)
            && read.usual.chosen.contains(&decoded)
        {
            return Some((Self::Base64, decoded));
        }

        let headers = read.recording.responses[secret.position].headers();
        let is_binary =
            secret.place == Place::Body && headers.get(CONTENT_TYPE)? == "application/octet-stream";
        is_binary.then(|| (Self::WholeBody, secret.bytes.clone()))
    }

    fn encode(&self, bytes: Vec<u8>) -> Vec<u8> {
        match self {
            Self::WholeBody => bytes,
            Self::Base64 => BASE64_STANDARD.encode(bytes).into_bytes(),
        }
    }
}
