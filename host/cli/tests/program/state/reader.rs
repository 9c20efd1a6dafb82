//! An independent reader of the envelope format, written from its specification. It shares no code
//! with keyhost, and uses a different cryptography library.

use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{AES_128_GCM, AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::pbkdf2::{PBKDF2_HMAC_SHA256, PBKDF2_HMAC_SHA512, derive};
use serde_json::Value;

/// An envelope's JSON fields and decoded ciphertext.
pub(super) struct ParsedEnvelope {
    pub(super) fields: Value,
    data: Vec<u8>,
}

impl ParsedEnvelope {
    pub(super) fn parse(envelope: &[u8]) -> Self {
        let fields: Value = serde_json::from_slice(envelope).expect("JSON");
        assert_eq!(fields["encryption_version"], "v0");
        let data = fields["encrypted_data"].as_str().expect("data");
        Self {
            data: STANDARD.decode(data).expect("base64"),
            fields,
        }
    }

    /// The metadata entry named `key`.
    fn metadata(&self, key: &str) -> Value {
        let text = self.fields["meta"][key].as_str().expect(key);
        let text = STANDARD.decode(text).expect("base64");
        serde_json::from_slice(&text).expect("JSON")
    }

    /// The names of the metadata entries, without those that keyhost adds for `tofu` under `exec`,
    /// which duplicate the others.
    pub(super) fn metadata_keys(&self) -> Vec<&str> {
        let meta = self.fields["meta"].as_object().expect("meta");
        let is_for_exec = |key: &&str| key.starts_with("key_provider.external.keyhost_");
        let keys = meta.keys().map(String::as_str);
        keys.filter(|key| !is_for_exec(key)).collect()
    }

    /// Derives a key from a passphrase and the metadata entry named `key`.
    pub(super) fn derive(&self, key: &str, passphrase: &[u8]) -> Vec<u8> {
        let metadata = self.metadata(key);
        let number = |field: &str| metadata[field].as_u64().expect(field);
        let algorithm = match metadata["hash_function"].as_str() {
            Some("sha256") => PBKDF2_HMAC_SHA256,
            Some("sha512") => PBKDF2_HMAC_SHA512,
            other => panic!("{other:?}"),
        };
        let iterations = u32::try_from(number("iterations")).expect("iterations");
        let salt = metadata["salt"].as_str().expect("salt");
        let salt = STANDARD.decode(salt).expect("base64");
        let mut derived = vec![0; usize::try_from(number("key_length")).expect("length")];
        derive(
            algorithm,
            NonZeroU32::new(iterations).expect("iterations"),
            &salt,
            passphrase,
            &mut derived,
        );
        derived
    }

    /// Returns the plaintext, or `None` if authentication fails.
    pub(super) fn decrypt(&self, key: &[u8], aad: &[u8]) -> Option<Vec<u8>> {
        let algorithm = match key.len() {
            16 => &AES_128_GCM,
            32 => &AES_256_GCM,
            length => panic!("a key of {length} bytes"),
        };
        let key = LessSafeKey::new(UnboundKey::new(algorithm, key).expect("key"));
        let (nonce, ciphertext) = self.data.split_at_checked(12)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).expect("nonce");
        let mut ciphertext = ciphertext.to_vec();
        let plaintext = key
            .open_in_place(nonce, Aad::from(aad), &mut ciphertext)
            .ok()?;
        Some(plaintext.to_vec())
    }
}

/// Validates the reader itself against real OpenTofu output.
#[test]
fn the_independent_implementation_decrypts_an_opentofu_state() {
    let (envelope, plaintext) = super::opentofu_state();
    let parsed = ParsedEnvelope::parse(envelope.as_bytes());
    let key = parsed.derive("key_provider.pbkdf2.old", super::OLD.as_bytes());
    assert_eq!(parsed.decrypt(&key, b""), Some(plaintext.into_bytes()));
    assert_eq!(parsed.decrypt(&key, b"other"), None);
}
