//! The part of `provide/round-trip` that changes the secret in a store.
//!
//! People write such secrets, so one may end in a newline, although the mock's does not. A provider
//! may keep that newline, remove it or refuse the secret. But if it makes a new key, a read must make
//! the same of that secret, or the state is lost.

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::check::Finding;
use crate::context::Context;
use crate::recording::{Received, Recording, RoundTrip};

const EXPECTED: &str = "the same key from the metadata, or no new key; trim, decode and validate the secret in the same way for a new key and for a stored one";

pub(super) fn check(context: &Context<'_>) -> Option<Finding> {
    // The `service` checks report a provider whose calls cannot be recorded.
    let main = RoundTrip::of_main_block(context).ok()?;
    let is_derived = main.writing.usual.is_derived();

    stored_secrets(context, main).iter().find_map(|secret| {
        // The read may verify its secret with a checksum of the response, which no other one fits.
        if loss(context, main, secret, &secret.other()).is_some() {
            return None;
        }

        let mut forms = unusual_forms(&secret.bytes);
        // Decoded bytes that are the key itself have a fixed length.
        if is_derived && let Ok(decoded) = BASE64_STANDARD.decode(&secret.bytes) {
            let encode = |(name, bytes)| (name, BASE64_STANDARD.encode(bytes).into_bytes());
            forms.extend(unusual_forms(&decoded).into_iter().map(encode));
        }

        context.until_timeout(forms).find_map(|(name, other)| {
            let actual = loss(context, main, secret, &other)?;
            let case = format!("a new key, if the service's secret {name}");
            Some(Finding::new(case, EXPECTED, actual))
        })
    })
}

/// The values that a read makes its key from, and that every new key receives too. That leaves out
/// a data key, which the service generates.
fn stored_secrets(context: &Context<'_>, main: &RoundTrip) -> Vec<Received> {
    let [_, read] = main.secrets(context);
    let is_received_by = |recording: &Recording, secret: &Received| {
        let values = Received::all(recording);
        values.iter().any(|value| value.bytes == secret.bytes)
    };

    let mut secrets = read.key_inputs.clone();
    secrets.retain(|secret| {
        is_received_by(&main.writing.recording, secret)
            && Recording::new(context, main.settings(), None)
                .is_ok_and(|(another, _)| is_received_by(&another, secret))
    });
    secrets
}

/// Each name completes "if the service's secret …".
fn unusual_forms(secret: &[u8]) -> Vec<(&'static str, Vec<u8>)> {
    vec![
        ("ends in a newline", [secret, b"\n"].concat()),
        ("ends in CRLF", [secret, b"\r\n"].concat()),
        ("has spaces around it", [b" ", secret, b" "].concat()),
        ("has quotes around it", [b"\"", secret, b"\""].concat()),
        ("is not ASCII", [secret, "Ée\u{301}".as_bytes()].concat()),
        ("has both cases", [secret, b"aBcD"].concat()),
    ]
}

/// What a read gives instead of the new key, if the store has `other` in place of its secret.
fn loss(
    context: &Context<'_>,
    main: &RoundTrip,
    secret: &Received,
    other: &[u8],
) -> Option<String> {
    let written = secret
        .replace(&main.writing.recording, other)
        .replay(context);
    written.key.as_ref().ok()?;

    let reading = Recording {
        metadata: written.metadata().map(str::to_owned),
        ..secret.replace(&main.reading.recording, other)
    };
    let read = reading.replay(context);
    if let Err(failure) = &read.key {
        return Some(failure.to_string());
    }
    read.has_other_bytes(&written)
        .then(|| "a different key".to_owned())
}
