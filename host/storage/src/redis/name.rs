//! The names of the keys on the server: `keyhost:BUCKET:KEY`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, utf8_percent_encode};

/// The characters to percent-encode. They include the separator `:` and every character that is
/// special in a `SCAN` pattern.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

pub(super) fn encode(bucket: &str, key: &str) -> String {
    format!("{}{}", prefix(bucket), utf8_percent_encode(key, ENCODED))
}

/// A `SCAN` pattern that matches the names of one bucket.
pub(super) fn pattern(bucket: &str) -> String {
    format!("{}*", prefix(bucket))
}

/// Extracts the key from a name. Returns `None` unless [`encode`] would produce exactly that name
/// for this bucket.
pub(super) fn decode(bucket: &str, name: &[u8]) -> Option<String> {
    let encoded = name.strip_prefix(prefix(bucket).as_bytes())?;
    let key = percent_decode(encoded).decode_utf8().ok()?.into_owned();
    (encode(bucket, &key).as_bytes() == name).then_some(key)
}

fn prefix(bucket: &str) -> String {
    format!("keyhost:{}:", utf8_percent_encode(bucket, ENCODED))
}
