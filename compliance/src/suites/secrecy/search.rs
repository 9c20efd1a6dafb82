//! Finds a secret, or a part of it, in text.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

/// How many consecutive bytes of a secret count as a leak. A multiple of three, so that
/// their base64 does not depend on the surrounding bytes.
const FRAGMENT: usize = 12;

/// Secrets with fewer bytes than this are not searched for, because they would match by chance.
const MINIMUM_LENGTH: usize = 8;

/// The maximum number of fragments of one secret to search for, which bounds the time that a search
/// takes.
const MAXIMUM_FRAGMENTS: usize = 256;

/// Whether `text` contains a fragment of `secret` that does not also occur in `public`.
pub(super) fn contains(text: &str, secret: &[u8], public: &str) -> bool {
    if secret.len() < MINIMUM_LENGTH {
        return false;
    }
    let fragments = secret.windows(FRAGMENT.min(secret.len()));
    let mut needles = fragments.take(MAXIMUM_FRAGMENTS).flat_map(encodings);
    needles.any(|needle| text.contains(&needle) && !public.contains(&needle))
}

fn encodings(bytes: &[u8]) -> [String; 8] {
    let decimal: Vec<_> = bytes.iter().map(u8::to_string).collect();
    [
        String::from_utf8_lossy(bytes).into_owned(),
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

    use super::{STANDARD_NO_PAD, contains};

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
            assert!(contains(&text, TOKEN.as_bytes(), ""), "{text}");
        }
    }

    #[test]
    fn ignores_short_and_public_fragments() {
        assert!(!contains(&TOKEN[..11], TOKEN.as_bytes(), ""));
        assert!(!contains("anything", b"", ""));
        let (log, secret) = ("GET bao.example.com", b"token-for-bao.example.com");
        assert!(contains(log, secret, ""));
        assert!(!contains(log, secret, "https://bao.example.com"));
    }
}
