//! Compares keys and new metadata with OpenTofu's, both without and with stored metadata.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost::Error;
use keyhost::key_provider::KeyProviders;
use keyhost::key_provider::metadata::{Purpose, StoredMetadata};
use keyhost_config::reference::Address;
use serde_json::Value;

use super::each;
use crate::support::{config, data, key_providers};

/// Parses a configuration, and calls `action` with its providers and the parsed address.
fn with_provider<T>(
    encryption: &str,
    address: &str,
    action: impl FnOnce(&KeyProviders<'_>, &Address) -> keyhost::Result<T>,
) -> Result<T, String> {
    let config = config(encryption).map_err(|error| error.to_string())?;
    let address: Address = address.parse().map_err(|_| "address".to_owned())?;
    action(&key_providers(&config), &address).map_err(|error| error.to_string())
}

/// Whether a key (in hexadecimal), or the salt that it is derived with, is too short to encrypt new
/// data.
fn is_weak(key: &str, metadata: &StoredMetadata) -> bool {
    let short_salt = metadata.values().any(|text| {
        let metadata: Value = serde_json::from_str(text).expect("metadata");
        let salt = metadata["salt"].as_str();
        salt.is_some_and(|salt| STANDARD.decode(salt).expect("salt").len() < 16)
    });
    short_salt || key.len() < 32
}

/// Converts a JSON object from a test vector to stored metadata.
fn map(value: &Value) -> StoredMetadata {
    let fields = value.as_object().into_iter().flatten();
    fields
        .map(|(key, text)| (key.clone(), text.as_str().expect("text").to_owned()))
        .collect()
}

fn text<'a>(value: &'a Value, field: &str) -> Result<&'a str, String> {
    value[field].as_str().ok_or_else(|| format!("no {field}"))
}

/// Compares field names, their order and all values except the salt.
fn check_equal_except_salt(ours: &str, theirs: &str) -> Result<(), String> {
    let without_salt = |text: &str| -> Result<String, String> {
        let metadata: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
        match metadata["salt"].as_str() {
            Some(salt) => Ok(text.replace(salt, &"?".repeat(salt.len()))),
            None => Ok(text.to_owned()),
        }
    };
    let ours = without_salt(ours)?;
    let theirs = without_salt(theirs)?;
    if ours == theirs {
        Ok(())
    } else {
        Err(format!("new metadata {ours}, not {theirs}"))
    }
}

/// Checks that `stored` yields the decryption key `key`, and new metadata that equals `new` except
/// for the salt.
fn check_stored_metadata(
    encryption: &str,
    address: &str,
    stored: &StoredMetadata,
    key: &str,
    new: &StoredMetadata,
) -> Result<(), String> {
    let found = with_provider(encryption, address, |providers, address| {
        providers.decryption_key(address, stored)
    })?;
    let ours = hex::encode(found.key.expose());
    if ours != key {
        return Err(format!("decryption key {ours}, not {key}"));
    }
    let purpose = Purpose::Decrypt(stored.clone());
    let output = with_provider(encryption, address, |providers, address| {
        providers.provide(address, &purpose)
    });
    let output = match output {
        Err(error) if is_weak(key, new) && error.contains("may not encrypt new data") => {
            return Ok(());
        }
        Ok(_) if is_weak(key, new) => return Err("a weak key was accepted for new data".to_owned()),
        output => output?,
    };
    if output.metadata.keys().ne(new.keys()) {
        return Err(format!("metadata of {:?}", output.metadata.keys()));
    }
    for (key, theirs) in new {
        check_equal_except_salt(&output.metadata[key], theirs)?;
    }
    Ok(())
}

/// Checks that the metadata that OpenTofu stored in each of a vector's two calls yields OpenTofu's
/// key.
fn check_both_calls(vector: &Value, encryption: &str, address: &str) -> Result<(), String> {
    for call in ["first", "second"] {
        let call = &vector[call];
        let new = map(&call["meta_out_map"]);
        check_stored_metadata(
            encryption,
            address,
            &new,
            text(call, "encryption_key_hex")?,
            &new,
        )?;
    }
    Ok(())
}

#[test]
fn pbkdf2_keys_match_opentofu() {
    each(&data("vectors/pbkdf2.json"), |vector| {
        let body = text(vector, "config_body")?;
        let encryption = format!("key_provider \"pbkdf2\" \"p\" {{\n{body}\n}}");
        let address = "key_provider.pbkdf2.p";
        let second = &vector["second"];
        let metadata_of =
            |field| Ok::<_, String>([(address.to_owned(), text(second, field)?.to_owned())].into());
        let stored = metadata_of("meta_in")?;
        let new = metadata_of("meta_out")?;
        check_stored_metadata(
            &encryption,
            address,
            &stored,
            text(second, "decryption_key_hex")?,
            &new,
        )?;
        check_stored_metadata(
            &encryption,
            address,
            &new,
            text(second, "encryption_key_hex")?,
            &new,
        )
    });
}

#[test]
#[ignore = "slow: `make test-all`"]
fn chained_pbkdf2_keys_match_opentofu() {
    each(&data("vectors/pbkdf2_chain.json"), |vector| {
        let address = format!("key_provider.{}", text(vector, "provider")?);
        check_both_calls(vector, text(vector, "config")?, &address)
    });
}

#[test]
fn static_and_xor_keys_match_opentofu_unless_all_zero() {
    each(&data("vectors/static_xor.json"), |vector| {
        let provider = vector["provider"].as_str().unwrap_or("xor.x");
        let address = format!("key_provider.{provider}");
        let result = check_both_calls(vector, text(vector, "config")?, &address);
        // The XOR of equal keys is all zeros. OpenTofu accepts that key, but keyhost must refuse
        // it.
        if vector["name"] != "xor-equal-keys" {
            return result;
        }
        match result {
            Err(message) if message.contains("zeros") => Ok(()),
            other => Err(format!("not refused: {other:?}")),
        }
    });
}

#[test]
fn without_stored_metadata_only_an_encryption_key_is_returned() {
    for file in ["vectors/static_xor.json", "vectors/pbkdf2_chain.json"] {
        each(&data(file), |vector| {
            if vector["name"] == "xor-equal-keys" {
                return Ok(());
            }
            let provider = vector["provider"].as_str().unwrap_or("xor.x");
            let config = config(text(vector, "config")?).map_err(|error| error.to_string())?;
            let address = format!("key_provider.{provider}")
                .parse()
                .map_err(|_| "address")?;
            let output = key_providers(&config).provide(&address, &Purpose::Encrypt);
            let length = text(&vector["first"], "encryption_key_hex")?.len() / 2;
            let output = match output {
                Err(Error::Weak { .. }) if length < 16 => return Ok(()),
                output => output.map_err(|error| error.to_string())?,
            };
            if output.keys.decryption_key.is_some() {
                return Err("unexpected decryption key".to_owned());
            }
            if output.keys.encryption_key.len() != length {
                return Err(format!("{} bytes", output.keys.encryption_key.len()));
            }
            Ok(())
        });
    }
}
