//! Decrypts intact, damaged and rotated states from OpenTofu, and compares keyhost's encrypted
//! output with OpenTofu's.

use std::sync::Mutex;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost::envelope::{Contents, Kind};
use keyhost::state::StateEncryption;
use keyhost_config::target::TargetName;
use keyhost_secrets::secret::Secret;
use serde_json::Value;
use zeroize::Zeroizing;

use super::{Deviations, check_no_secret, each};
use crate::support::{config, data, key_providers};

fn decrypt(encryption: &str, envelope: &str) -> Result<(String, bool), String> {
    let contents = Contents::of(Zeroizing::new(envelope.as_bytes().to_vec()));
    let contents = contents.map_err(|error| error.to_string())?;
    let opened = with_encryption(encryption, |state| state.open(contents, Kind::State))?;
    let text =
        String::from_utf8(opened.plaintext.expose().to_vec()).map_err(|error| error.to_string())?;
    Ok((text, opened.by_fallback))
}

fn encrypt(encryption: &str, plaintext: &str) -> Result<String, String> {
    let plaintext = Secret::from(plaintext.as_bytes());
    let sealed = with_encryption(encryption, |state| state.seal(plaintext, Kind::State))?;
    let mut bytes = Vec::new();
    sealed
        .write(&mut bytes)
        .map_err(|error| error.to_string())?;
    String::from_utf8(bytes).map_err(|error| error.to_string())
}

fn with_encryption<T>(
    encryption: &str,
    action: impl FnOnce(&StateEncryption<'_>) -> keyhost::Result<T>,
) -> Result<T, String> {
    let config = config(encryption).map_err(|error| error.to_string())?;
    let providers = key_providers(&config);
    let target = config.target(&TargetName::State);
    let target = target.map_err(|error| error.to_string())?;
    action(&StateEncryption::new(target, &providers)).map_err(|error| error.to_string())
}

/// Replaces the vector's `external` provider with the literal key that its program returned, so
/// that no program runs.
fn with_external_key(vector: &Value) -> String {
    let key: Vec<u8> = (1..=16).collect();
    let config = vector["config"].as_str().expect("config");
    let start = config.find("key_provider").expect("provider");
    let end = config.find("method \"").expect("method");
    let literal = format!("{{ encryption_key = {key:?}, decryption_key = {key:?} }}");
    format!("{}{}", &config[..start], &config[end..]).replace("key_provider.external.e", &literal)
}

#[test]
fn every_state_decrypts_to_the_exact_plaintext() {
    let vectors = data("vectors/envelopes.json");
    let json_envelope = vectors
        .iter()
        .find(|vector| vector["name"] == "json-syntax")
        .map(|vector| vector["envelope"].clone())
        .expect("json-syntax");
    each(&vectors, |vector| {
        let encryption = match vector["name"].as_str() {
            Some("external") => with_external_key(vector),
            _ => vector["config"].as_str().ok_or("no config")?.to_owned(),
        };
        // OpenTofu refuses `${…}` around a reference in JSON, so that vector has no envelope.
        // keyhost accepts it, and must decrypt the envelope of the equivalent `json-syntax` vector.
        let envelope = vector["envelope"]
            .as_str()
            .or(json_envelope.as_str())
            .ok_or("no envelope")?;
        let (text, _) = decrypt(&encryption, envelope)?;
        if Some(text.as_str()) == vector["plaintext"].as_str() {
            Ok(())
        } else {
            Err(format!("decrypted to {text}"))
        }
    });
}

/// Replaces the salts and the ciphertext, which are random, with their lengths. Everything else
/// must match OpenTofu's output.
fn without_random_bytes(envelope: &str) -> Result<String, String> {
    let mut envelope: Value = serde_json::from_str(envelope).map_err(|error| error.to_string())?;
    let data = decoded(&envelope["encrypted_data"])?;
    envelope["encrypted_data"] = data.len().into();
    let metadata = envelope["meta"].as_object_mut().ok_or("no meta")?;
    // Drop the entries that keyhost adds for `tofu` to read under `keyhost exec`. They only
    // duplicate the other metadata.
    metadata.retain(|key, _| !key.starts_with("key_provider.external.keyhost_"));
    for (key, metadata) in metadata {
        let text = String::from_utf8(decoded(metadata)?).map_err(|error| error.to_string())?;
        let mut fields: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        // The JSON must be compact. Reserializing preserves the field order.
        let compact = fields.to_string();
        if compact != text {
            return Err(format!("{key} is {text}"));
        }
        if !fields["salt"].is_null() {
            fields["salt"] = decoded(&fields["salt"])?.len().into();
        }
        *metadata = fields.to_string().into();
    }
    // Returns a string, because comparing `Value`s ignores the field order.
    Ok(envelope.to_string())
}

fn decoded(value: &Value) -> Result<Vec<u8>, String> {
    let text = value.as_str().ok_or("not a string")?;
    STANDARD.decode(text).map_err(|error| error.to_string())
}

#[test]
fn every_plaintext_encrypts_as_opentofu_encrypts_it() {
    let vectors = data("vectors/envelopes.json");
    let vectors: Vec<_> = vectors
        .into_iter()
        .filter(|vector| vector["outcome"] == "accepted" && vector["name"] != "external")
        .collect();
    each(&vectors, |vector| {
        let encryption = vector["config"].as_str().ok_or("no config")?;
        let plaintext = vector["plaintext"].as_str().ok_or("no plaintext")?;
        let theirs = vector["envelope"].as_str().ok_or("no envelope")?;
        let ours = encrypt(encryption, plaintext)?;
        // The output must have no whitespace, and the same fields in the same order as OpenTofu's.
        let compact = serde_json::from_str::<Value>(&ours).map_err(|error| error.to_string())?;
        let compact = compact.to_string();
        if compact != ours {
            return Err(format!("not compact: {ours}"));
        }
        let expected = without_random_bytes(theirs)?;
        let actual = without_random_bytes(&ours)?;
        if expected != actual {
            return Err(format!("expected {expected}, got {actual}"));
        }
        match decrypt(encryption, &ours)? {
            (text, false) if text == plaintext => Ok(()),
            other => Err(format!("decrypted to {other:?}")),
        }
    });
}

#[test]
fn encryption_succeeds_and_fails_as_in_opentofu() {
    let vectors = data("vectors/rotation_and_envelope_errors.json");
    let vectors: Vec<_> = vectors
        .into_iter()
        .filter(|vector| vector["mode"] == "encrypt")
        .collect();
    assert_eq!(vectors.len(), 3);
    each(&vectors, |vector| {
        let encryption = vector["config"].as_str().ok_or("no config")?;
        let plaintext = vector["plaintext"].as_str().ok_or("no plaintext")?;
        let ours = encrypt(encryption, plaintext);
        if vector["outcome"] == "error" {
            return match ours {
                Ok(_) => Err("accepted".to_owned()),
                Err(message) => check_no_secret(&message),
            };
        }
        let ours = ours?;
        let theirs = vector["envelope"].as_str().ok_or("no envelope")?;
        if theirs == plaintext {
            return if ours == plaintext {
                Ok(())
            } else {
                Err(format!("not passed through: {ours}"))
            };
        }
        let expected = without_random_bytes(theirs)?;
        let actual = without_random_bytes(&ours)?;
        if expected == actual {
            Ok(())
        } else {
            Err(format!("expected {expected}, got {actual}"))
        }
    });
}

#[test]
fn rotated_and_damaged_envelopes_have_the_expected_outcome() {
    let deviations = Mutex::new(Deviations::of("rotation_and_envelope_errors.json"));
    let vectors = data("vectors/rotation_and_envelope_errors.json");
    let vectors: Vec<_> = vectors
        .into_iter()
        .filter(|vector| vector["mode"] == "decrypt")
        .collect();
    each(&vectors, |vector| {
        let outcome = deviations.lock().expect("lock").outcome(vector);
        let encryption = vector["config"].as_str().ok_or("no config")?;
        let envelope = vector["envelope"].as_str().ok_or("no envelope")?;
        match (decrypt(encryption, envelope), outcome.as_str()) {
            (Ok((text, by_fallback)), "accepted") => {
                if vector["decrypted"]
                    .as_str()
                    .is_some_and(|theirs| theirs != text)
                {
                    return Err(format!("decrypted to {text}"));
                }
                // OpenTofu reports the status `migration` if a fallback decrypted the state.
                if vector["outcome"] == "accepted"
                    && (vector["status"] == "migration") != by_fallback
                {
                    return Err(format!("by a fallback: {by_fallback}"));
                }
                Ok(())
            }
            (Err(message), "error") => check_no_secret(&message),
            (Ok(_), _) => Err("accepted".to_owned()),
            (Err(message), _) => Err(message),
        }
    });
    deviations.into_inner().expect("lock").assert_all_seen();
}

#[test]
fn the_error_for_a_renamed_provider_lists_the_stored_metadata() {
    let vectors = data("vectors/rotation_and_envelope_errors.json");
    let vector = vectors
        .iter()
        .find(|vector| vector["name"] == "old-config-decrypts-new-envelope")
        .expect("vector");
    let message = decrypt(
        vector["config"].as_str().expect("config"),
        vector["envelope"].as_str().expect("envelope"),
    )
    .expect_err("no metadata");
    assert!(message.contains("key_provider.pbkdf2.old"), "{message}");
    assert!(
        message.contains("found only key_provider.pbkdf2.new"),
        "{message}"
    );
}
