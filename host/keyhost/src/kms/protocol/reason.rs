//! Extracts the reason from a service's error response, without any secret in it.

use keyhost_policy::kms::Service;
use keyhost_secrets::crypto::encoding::{Encoding, encode};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text::Redactions;
use serde_json::Value;

use crate::keys::key_provider::graph::weakness::MINIMUM_LENGTH;

/// JSON pointers to the fields in which services put the reason for an error.
const REASONS: [&str; 11] = [
    "/error/message",
    "/error/error_msg",
    "/errors/0",
    "/resources/0/errorMsg",
    "/message",
    "/error_description",
    "/error_msg",
    "/errorMessage",
    "/error",
    "/detail",
    "/reason",
];

/// The length of a 16-byte key in base64, without padding.
const MIN_ENCODED_KEY: usize = 22;

/// The number of unprintable bytes at which a reason counts as binary data.
const MIN_RAW_BYTES: usize = 3;

/// The secrets, besides the credentials, to keep out of the reason that is quoted from a service's
/// error response.
#[derive(Clone, Copy)]
pub(crate) enum Hidden<'a> {
    /// The key of a wrap request.
    Key(&'a Secret),
    /// For an unwrap request: anything that could encode a key or a token, because the host does
    /// not know the data key yet. Values from the service's description are public, and stay
    /// visible.
    AnyKey(&'a Service),
    /// Anything that could be a token. Every value of a login counts as a credential, even an
    /// ordinary word such as a role's name. These values are therefore masked where possible,
    /// instead of causing the whole reason to be withheld.
    Login,
}

pub(super) fn find(body: &[u8], credentials: &[Secret], hidden: Hidden<'_>) -> Option<String> {
    let reason = &text(body)?;
    let key = match hidden {
        Hidden::Key(key) => Some(key),
        Hidden::AnyKey(_) | Hidden::Login => None,
    };
    let secrets = redactions(credentials.iter().chain(key));
    let masked = matches!(hidden, Hidden::Login).then(|| secrets.sanitize(reason));
    let reason = masked.as_deref().unwrap_or(reason);
    if secrets.occur_in(reason.as_bytes()) || has_byte_list(reason) || has_raw_bytes(reason) {
        return None;
    }
    let hide = |word| match hidden {
        Hidden::AnyKey(service) if could_encode_key(word, service) => "[redacted]",
        Hidden::Login if could_encode_key(word, &Service::default()) => "[redacted]",
        _ => word,
    };
    let words: Vec<_> = reason.split_whitespace().map(hide).collect();
    Some(secrets.sanitize(&words.join(" ")))
}

/// The reason in a JSON body, or all of a body that is plain text.
fn text(body: &[u8]) -> Option<String> {
    if let Ok(body) = serde_json::from_slice::<Value>(body) {
        let mut places = REASONS.iter().filter_map(|pointer| body.pointer(pointer));
        let reason = places.find_map(Value::as_str).or(body.as_str());
        return reason.map(str::to_owned);
    }
    let text = str::from_utf8(body).ok()?.trim();
    // Markup, damaged JSON and binary data are not written for people.
    let is_plain = !text.is_empty()
        && !text.starts_with(['<', '{'])
        && text.chars().all(|c| c.is_whitespace() || !c.is_control());
    is_plain.then(|| text.to_owned())
}

/// Redactions for the secrets and their base64 forms. Each form is registered as a secret
/// of its own, because a service may base64-encode a value that was already base64 in the
/// request.
pub(super) fn redactions<'a>(secrets: impl IntoIterator<Item = &'a Secret>) -> Redactions {
    let mut redactions = Redactions::default();
    for secret in secrets {
        redactions.remember(secret);
        // Skip the encodings of a JWT, which starts with `eyJ`. Some ciphertexts have the same
        // prefix, and would match by accident.
        if secret.len() >= MINIMUM_LENGTH && !secret.expose().starts_with(b"eyJ") {
            redactions.remember(&encode(secret, Encoding::Base64));
            redactions.remember(&encode(secret, Encoding::Base64Url));
        }
    }
    redactions
}

fn could_encode_key(word: &str, service: &Service) -> bool {
    let mut runs = word.split(|c: char| !c.is_ascii_alphanumeric() && !"+/-_\\%".contains(c));
    runs.any(|run| run.len() >= MIN_ENCODED_KEY && !is_resource_name(run, service))
}

/// Whether `run` is a path made only of public parts of the wrap request, and perhaps a project
/// number or key version.
fn is_resource_name(run: &str, service: &Service) -> bool {
    let is_number = |part: &str| part.parse::<u64>().is_ok();
    let is_public = |part: &str| {
        let mut values = service.wrap_fields.iter().map(|(_, value)| value);
        service.wrap_url.contains(part) || values.any(|value| value.contains(part))
    };
    let parts: Vec<_> = run.split('/').collect();
    parts
        .iter()
        .any(|part| !part.is_empty() && !is_number(part))
        && parts.iter().all(|part| {
            is_public(part) || is_number(part) || matches!(*part, "versions" | "cryptoKeyVersions")
        })
}

/// Whether the text lists enough bytes for a key, as in `[12, 255, …]` or `0c:ff:…`.
fn has_byte_list(text: &str) -> bool {
    let is_byte = |word: &str| {
        let digits = word.trim_start_matches("0x").trim_start_matches('x');
        digits.len() <= 3 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let words = text.split(|c: char| !c.is_ascii_alphanumeric());
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    let mut runs = words.split(|word| !is_byte(word));
    runs.any(|run| run.len() >= MINIMUM_LENGTH)
}

/// Whether the text quotes binary data, as in Python's `b'a\xc2,\x0f'`. Most bytes of a key are not
/// printable, so they appear as escapes, control characters or replacement characters.
fn has_raw_bytes(text: &str) -> bool {
    let is_unprintable = |rest: &str, digits: usize, radix| {
        let value = rest.get(..digits).map(|it| u32::from_str_radix(it, radix));
        matches!(value, Some(Ok(..0x20 | 0x7f..)))
    };
    let escapes = [("\\x", 2, 16), ("\\u", 4, 16), ("\\", 3, 8), ("%", 2, 16)];
    let escaped = escapes.into_iter().flat_map(|(prefix, digits, radix)| {
        let rests = text.split(prefix).skip(1);
        rests.filter(move |rest| is_unprintable(rest, digits, radix))
    });
    let is_raw = |c: &char| *c == '\u{fffd}' || (c.is_control() && !c.is_whitespace());
    escaped.count() + text.chars().filter(is_raw).count() >= MIN_RAW_BYTES
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn reason(message: &str, hidden: Hidden<'_>) -> Option<String> {
        find(
            json!({ "message": message }).to_string().as_bytes(),
            &[],
            hidden,
        )
    }

    #[test]
    fn a_reason_is_withheld_if_it_contains_a_key_encoded_twice_or_listed_as_bytes() {
        let key = Secret::new((200..232).collect());
        let twice = encode(&encode(&key, Encoding::Base64), Encoding::Base64);
        let twice = str::from_utf8(twice.expose()).expect("ASCII");
        assert_eq!(reason(twice, Hidden::Key(&key)), None);
        let bytes = key.expose();
        for list in [
            format!("{bytes:?}"),
            format!("{bytes:#04x?}"),
            format!("{bytes:02X?}").replace(", ", ":"),
        ] {
            assert_eq!(
                reason(&list, Hidden::AnyKey(&Service::default())),
                None,
                "{list}"
            );
        }
    }

    #[test]
    fn a_reason_that_quotes_raw_bytes_is_withheld() {
        let service = Service::default();
        let shown = |reason: &str| {
            let body = json!({ "message": reason }).to_string();
            find(body.as_bytes(), &[], Hidden::AnyKey(&service))
        };
        let mut random = keyhost_secrets::crypto::random::Random::new(Some(1));
        for _ in 0..200 {
            let key = random.bytes(32).expect("seeded");
            let escaped = |escape: fn(u8) -> String| {
                let shown = |byte: &u8| match byte.is_ascii_graphic() {
                    true => char::from(*byte).to_string(),
                    false => escape(*byte),
                };
                String::from_iter(key.iter().map(shown))
            };
            for text in [
                key.escape_ascii().to_string(),
                escaped(|byte| format!("\\{byte:03o}")),
                escaped(|byte| format!("\\u{byte:04x}")),
                escaped(|byte| format!("%{byte:02X}")),
                String::from_utf8_lossy(&key).into_owned(),
            ] {
                assert_eq!(shown(&format!("cannot decode {text}")), None);
            }
        }
        let reason = r"no key a%2Fb%2Fc%2Fd in C:\users\xavier, 100% déjà vu";
        assert!(shown(reason).is_some());
    }

    #[test]
    fn a_plain_text_body_is_shown_and_redacted_like_a_json_reason() {
        let (key, token) = (
            Secret::new(vec![7; 32]),
            Secret::from("swordfish".to_owned()),
        );
        let encoded = encode(&key, Encoding::Base64);
        let encoded = str::from_utf8(encoded.expose()).expect("ASCII");
        let (service, echo) = (Service::default(), format!("bad key {encoded}"));
        for (body, hidden, expected) in [
            ("no such\nkey\n", Hidden::Key(&key), Some("no such key")),
            (r#""no such key""#, Hidden::Key(&key), Some("no such key")),
            (&*echo, Hidden::Key(&key), None),
            (&*echo, Hidden::AnyKey(&service), Some("bad key [redacted]")),
            ("bad token swordfish", Hidden::Key(&key), None),
            ("bad swordfish", Hidden::Login, Some("bad [redacted]")),
            (" \n", Hidden::Login, None),
            ("<html>Bad Gateway</html>", Hidden::Login, None),
            (r#"{"token":"cut"#, Hidden::Login, None),
            ("\u{1b}[2J", Hidden::Login, None),
        ] {
            let shown = find(body.as_bytes(), std::slice::from_ref(&token), hidden);
            assert_eq!(shown.as_deref(), expected, "{body}");
        }
    }

    #[test]
    fn a_key_version_path_is_shown_unless_it_could_encode_a_key() {
        let name = "projects/acme/locations/global/keyRings/tofu/cryptoKeys/state";
        let mut service = Service::default();
        service.wrap_url = format!("https://cloudkms.googleapis.com/v1/{name}:encrypt");
        let message = format!("{name}/cryptoKeyVersions/3 is not enabled");
        assert_eq!(reason(&message, Hidden::AnyKey(&service)), Some(message));
        let message = format!("{name}/ZXhhbXBsZSBrZXkgb2YgMjQ is not enabled");
        let hidden = reason(&message, Hidden::AnyKey(&service));
        assert_eq!(hidden.as_deref(), Some("[redacted] is not enabled"));
    }
}
