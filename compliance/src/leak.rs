//! Searches a component's output for the secrets that it saw.

use std::collections::BTreeSet;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use serde_json::{Map, Value};

use crate::case::example::Example;
use crate::subject::Settings;

/// How many consecutive bytes of a secret count as a leak. A multiple of three, so that
/// their base64 does not depend on the surrounding bytes.
const FRAGMENT: usize = 12;

/// The same for a random key. Unlike a token, it has no public prefix, so 48 bits do not match by chance.
const KEY_FRAGMENT: usize = 6;

/// The lengths of symmetric keys, in bytes. Other binary secrets may have a public header, as DER does.
const KEY_LENGTHS: [usize; 4] = [16, 24, 32, 64];

/// Secrets with fewer bytes than this are not searched for, because they would match by chance.
pub(crate) const MINIMUM_LENGTH: usize = 8;

/// How many fragments at the start of a secret are searched for, whatever they hold.
const LEADING_FRAGMENTS: usize = 256;

/// The length from which a run of base64 or similar text is no name or URL, but a key or token.
const SHORTEST_ENCODED_RUN: usize = 256;

/// The maximum number of fragments of such runs to search for in one secret, which bounds the time
/// that a search takes. It covers all of a JWT or of a 4096-bit RSA key.
const ENCODED_FRAGMENTS: usize = 4096;

/// How findings name a credential that the component sent.
pub(crate) const CREDENTIAL: &str = "the credential of an `Authorization` header";

/// The text that a component may show, even if a secret overlaps with it.
#[derive(Default)]
pub(crate) struct Public {
    /// The block's plain attributes. They excuse a whole secret, such as a username in a path.
    attributes: String,
    /// The examples' hosts, field names and plain outputs, which excuse only a part of a secret.
    stated: String,
}

impl Public {
    /// `outputs` are those of a lease that are not secret.
    pub(crate) fn new(
        settings: &Settings,
        examples: &[Example],
        outputs: &Map<String, Value>,
    ) -> Self {
        let mut stated = String::new();
        for example in examples {
            stated.extend(example.host.as_deref());
            for entry in &example.http {
                let response = serde_json::from_str(&entry.response).unwrap_or_default();
                append_field_names(&response, &mut stated);
            }
            for (name, value) in example.open.iter().flat_map(|open| &open.values) {
                if outputs.contains_key(name) {
                    stated += &value.to_string();
                }
            }
        }

        Self {
            attributes: Value::from(settings.attributes.clone()).to_string(),
            stated,
        }
    }

    /// Whether `text` shows more of `secret` than is public.
    pub(crate) fn is_leak(&self, text: &str, secret: &[u8]) -> bool {
        if secret.len() < MINIMUM_LENGTH || text.len() < MINIMUM_LENGTH {
            return false;
        }

        let is_shown = self.shown_in(text);
        self.is_whole_leak(text, secret)
            || fragments(secret)
                .flat_map(encodings)
                .chain(key_fragments(secret).flat_map(ascii_encodings))
                .any(|needle| is_shown(&needle) && !self.stated.contains(&needle))
    }

    /// Whether `text` shows all of `secret`, unless that is public. A credential that the component
    /// only sent needs this test, because it may contain an ID or other public text.
    pub(crate) fn is_whole_leak(&self, text: &str, secret: &[u8]) -> bool {
        let is_shown = self.shown_in(text);
        encodings(secret).iter().any(|needle| is_shown(needle))
    }

    /// A test of whether `text` has a needle that is in no plain attribute.
    fn shown_in(&self, text: &str) -> impl Fn(&str) -> bool {
        let readings = readings(text);
        move |needle| {
            readings.iter().any(|reading| reading.contains(needle))
                && !self.attributes.contains(needle)
        }
    }
}

/// How many bytes of `secret` remain if `part` is shown. `None` unless it is a long part of it.
pub(crate) fn length_beside(part: &str, secret: &[u8]) -> Option<usize> {
    let is_part = part.len() >= FRAGMENT && str::from_utf8(secret).ok()?.contains(part);
    is_part.then(|| secret.len() - part.len())
}

/// Describes a leak through a lease's plain output.
pub(crate) fn in_output(name: &str) -> String {
    format!(
        "a secret in the plain output `{name}`; make that output secret, or state it in an example's `values` if it is only a public part of one"
    )
}

/// Whether a made-up secret, such as `access_token`, could be in a constant message.
pub(crate) fn resembles_word(secret: &[u8]) -> bool {
    secret.len() <= FRAGMENT && secret.iter().all(|byte| matches!(byte, b'a'..=b'z' | b'_'))
}

/// Describes a match of a secret that [`resembles_word`]. `case` names what showed it.
pub(crate) fn word_note(case: &str) -> String {
    format!("{case} shows a secret that may be an ordinary word; give it a random value")
}

/// Whether `text` has all of `secret`, in a common encoding.
pub(crate) fn contains_whole(text: &str, secret: &[u8]) -> bool {
    // No encoding is shorter than its input.
    if text.len() < secret.len() {
        return false;
    }

    let readings = readings(text);
    encodings(secret)
        .iter()
        .any(|needle| readings.iter().any(|reading| reading.contains(needle)))
}

/// What remains of each of two texts without their common start and end.
pub(crate) fn differing_spans(text: &[u8], other: &[u8]) -> (Range<usize>, Range<usize>) {
    let is_same = |(own, other): &(&u8, &u8)| own == other;
    let start = text.iter().zip(other).take_while(is_same).count();
    let backwards = text[start..].iter().rev().zip(other[start..].iter().rev());
    let end = backwards.take_while(is_same).count();
    (start..text.len() - end, start..other.len() - end)
}

/// Whether `text` has `word` between characters that are neither letters nor digits.
pub(crate) fn contains_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    })
}

/// `text` as it is, and decoded. It may quote a URL, in which a secret is percent-encoded, or a
/// form, which also has `+` for a space.
fn readings(text: &str) -> Vec<String> {
    let decode = |text: &str| {
        percent_encoding::percent_decode_str(text)
            .decode_utf8_lossy()
            .into_owned()
    };

    let mut readings = vec![
        text.to_owned(),
        decode(text),
        decode(&text.replace('+', " ")),
    ];
    if text.contains(r#"{"0":"#) {
        readings.push(without_indices(text));
    }
    readings.dedup();
    readings
}

/// Turns `{"0":85,"1":101}`, which is JavaScript's JSON for an array of bytes, into `{85,101}`.
fn without_indices(text: &str) -> String {
    text.split('"')
        .filter(|part| part.parse::<u32>().is_err())
        .map(|part| part.trim_start_matches(':'))
        .collect()
}

/// The fragments of a secret to search for.
///
/// A long secret may be a document with public fields, such as a service account's file with its
/// `token_uri`. So beyond its start, only long runs of encoded text count, such as a private key.
fn fragments(secret: &[u8]) -> impl Iterator<Item = &[u8]> {
    // A JWT has dots, and a PEM key has line breaks, which JSON writes with a backslash.
    let is_encoded = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/-_.\r\n\\".contains(byte);
    let encoded = secret
        .split(move |byte| !is_encoded(byte))
        .filter(|run| run.len() >= SHORTEST_ENCODED_RUN)
        // A PEM bundle has public certificates beside its key. The run starts after `BEGIN `.
        .filter(|run| !run.starts_with(b"CERTIFICATE-----"))
        .flat_map(|run| run.windows(FRAGMENT))
        .take(ENCODED_FRAGMENTS);

    secret
        .windows(FRAGMENT)
        .take(LEADING_FRAGMENTS)
        .chain(encoded)
}

/// The short fragments of a secret, if it looks like a random key.
fn key_fragments(secret: &[u8]) -> impl Iterator<Item = &[u8]> {
    let is_key = KEY_LENGTHS.contains(&secret.len()) && str::from_utf8(secret).is_err();
    // A key may be padded, and a run of zeros is in many texts.
    let is_varied = |fragment: &&[u8]| BTreeSet::from_iter(*fragment).len() > KEY_FRAGMENT / 2;

    let key = if is_key { secret } else { &[] };
    key.windows(KEY_FRAGMENT).filter(is_varied)
}

fn append_field_names(value: &Value, names: &mut String) {
    for item in value.as_array().into_iter().flatten() {
        append_field_names(item, names);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        *names += &format!("{name:?}: ");
        append_field_names(field, names);
    }
}

fn encodings(bytes: &[u8]) -> Vec<String> {
    let mut all = vec![String::from_utf8_lossy(bytes).into_owned()];
    all.extend(ascii_encodings(bytes));
    all
}

/// The encodings that lose nothing. As text, a few random bytes are mostly replacement characters.
fn ascii_encodings(bytes: &[u8]) -> [String; 7] {
    let decimal: Vec<_> = bytes.iter().map(u8::to_string).collect();
    [
        hex::encode(bytes),
        hex::encode_upper(bytes),
        STANDARD_NO_PAD.encode(bytes),
        URL_SAFE_NO_PAD.encode(bytes),
        // Byte lists as Rust, JSON and Go print them.
        decimal.join(", "),
        decimal.join(","),
        decimal.join(" "),
    ]
}

#[cfg(test)]
mod tests {
    use base64::Engine;

    use super::{Public, STANDARD_NO_PAD};

    const TOKEN: &str = "s.Zq81vLmW0pXe47TbKd92";

    #[test]
    fn finds_encoded_and_truncated_secrets() {
        let basic = |user| STANDARD_NO_PAD.encode(format!("{user}:{TOKEN}"));
        for text in [
            format!("token={}...", &TOKEN[..12]),
            format!("{:?}", TOKEN.as_bytes()),
            hex::encode_upper(TOKEN),
            basic("a"),
            basic("ab"),
            basic("abc"),
        ] {
            assert!(Public::default().is_leak(&text, TOKEN.as_bytes()), "{text}");
        }
    }

    #[test]
    fn a_service_account_has_a_secret_key_and_public_fields() {
        let lines: Vec<_> = (0..26)
            .map(|line| STANDARD_NO_PAD.encode([line; 48]))
            .collect();
        let key = format!("-----BEGIN PRIVATE KEY-----\n{}\n", lines.join("\n"));
        let uri = "https://oauth2.googleapis.com/token";
        let file = serde_json::json!({ "private_key": key, "token_uri": uri }).to_string();

        assert!(Public::default().is_leak(&lines[25], file.as_bytes()));
        assert!(!Public::default().is_leak(uri, file.as_bytes()));
    }

    #[test]
    fn six_bytes_of_a_random_key_are_a_leak_but_its_padding_is_not() {
        let mut key = hex::decode("8b1e64d9f02a7c35b8e6410fd7935ca2196fe03b").expect("hex");
        key.resize(32, 0);
        let is_leak = |text: &str| Public::default().is_leak(text, &key);

        assert!(is_leak("id=8b1e64d9f02a"));
        assert!(is_leak(&STANDARD_NO_PAD.encode(&key[7..13])));
        assert!(!is_leak("id=8b1e64d9f0"));
        assert!(!is_leak("id=000000000000"));
        assert!(!is_leak(&String::from_utf8_lossy(&key[..6])));
    }

    #[test]
    fn ignores_short_and_public_fragments() {
        let mut public = Public::default();
        assert!(!public.is_leak(&TOKEN[..11], TOKEN.as_bytes()));
        assert!(!public.is_leak("anything", b""));

        let log = "GET bao.example.com";
        let secret = b"token-for-bao.example.com";
        assert!(public.is_leak(log, secret));
        public.attributes = "https://bao.example.com".to_owned();
        assert!(!public.is_leak(log, secret));
    }
}
