//! Stored metadata, from valid to hostile, and refused configurations.

use std::sync::Mutex;

use keyhost::Error;
use keyhost::key_provider::metadata::{MetadataError, Purpose, StoredMetadata};
use keyhost_config::reference::Address;
use keyhost_policy::kind::PluginKind;
use keyhost_sandbox::fault::Fault;
use keyhost_sandbox::plugins::error::{CallError, ErrorKind};
use serde_json::Value;

use super::{Deviations, check_no_secret, each};
use crate::support::{config, data, key_providers};

/// A vector's configuration, with the keys of upstream providers inlined as literals.
fn encryption(vector: &Value) -> (String, Address) {
    let kind = vector["provider"].as_str().expect("provider");
    let body = vector["config"].as_str().unwrap_or_default();
    let mut body = format!("{body}\n");
    for (name, keys) in vector["upstream"].as_object().into_iter().flatten() {
        let bytes = |field: &str| {
            let key = hex::decode(keys[field].as_str()?).expect("hex");
            Some(format!("{key:?}"))
        };
        let mut literal = format!("{{ encryption_key = {}", bytes("enc").expect("enc"));
        if let Some(key) = bytes("dec") {
            literal.push_str(&format!(", decryption_key = {key}"));
        }
        literal.push_str(" }");
        body = body.replace(&format!("key_provider.{name}\n"), &format!("{literal}\n"));
    }
    let address = Address::new(PluginKind::KeyProvider, kind, "it");
    (
        format!("key_provider \"{kind}\" \"it\" {{\n{body}}}\n"),
        address,
    )
}

fn is_not_external(vector: &Value) -> bool {
    vector["provider"] != "external"
}

#[test]
fn invalid_stored_metadata_has_the_expected_outcome() {
    let deviations = Mutex::new(Deviations::of("negative_metadata.json"));
    let vectors: Vec<_> = data("vectors/negative_metadata.json")
        .into_iter()
        .filter(is_not_external)
        .collect();
    each(&vectors, |vector| {
        let outcome = deviations.lock().expect("lock").outcome(vector);
        let (encryption, address) = encryption(vector);
        let config = config(&encryption).map_err(|error| error.to_string())?;
        let mut stored = StoredMetadata::new();
        let metadata = vector["meta_in"].as_str();
        // The vectors omit `meta_in` if it is an empty string, so recognize that case by its name.
        let name = vector["name"].as_str().unwrap_or_default();
        if let Some(metadata) = metadata.or(name.ends_with("empty-string").then_some("")) {
            stored.insert(address.to_string(), metadata.to_owned());
        }
        let provided = key_providers(&config).decryption_key(&address, &stored);
        match (provided, outcome.as_str()) {
            (Ok(found), "accepted") => {
                let ours = hex::encode(found.key.expose());
                let theirs = vector["decryption_key_hex"].as_str();
                if theirs == Some(&*ours) || vector["outcome"] == "error" {
                    Ok(())
                } else {
                    Err(format!("{ours:?}, not {theirs:?}"))
                }
            }
            (Err(error), "error") => {
                let message = error.to_string();
                if !is_expected_kind(&error) {
                    return Err(format!("wrong error kind: {message}"));
                }
                check_no_secret(&message)
            }
            (Ok(_), _) => Err("accepted".to_owned()),
            (Err(error), _) => Err(error.to_string()),
        }
    });
    deviations.into_inner().expect("lock").assert_all_seen();
}

/// Invalid metadata must be reported as a metadata, configuration or limit error, and an unsuitable
/// key as a key error. Any other kind of error is a failure.
fn is_expected_kind(error: &Error) -> bool {
    match error {
        Error::Config(_) | Error::Key { .. } | Error::Weak { .. } => true,
        Error::Metadata { cause, .. } => !matches!(cause, MetadataError::Missing { .. }),
        Error::Call { cause, .. } => matches!(
            cause,
            CallError::Fault(Fault::Limit(_))
                | CallError::Guest {
                    kind: ErrorKind::InvalidMetadata | ErrorKind::InvalidConfiguration,
                    ..
                }
        ),
        _ => false,
    }
}

#[test]
fn refused_configurations_are_reported_as_configuration_errors() {
    let vectors: Vec<_> = data("vectors/build_error_types.json")
        .into_iter()
        .filter(is_not_external)
        .collect();
    each(&vectors, |vector| {
        let (encryption, address) = encryption(vector);
        let config = config(&encryption).map_err(|error| error.to_string())?;
        match key_providers(&config).provide(&address, &Purpose::Encrypt) {
            Err(Error::Call {
                cause:
                    CallError::Guest {
                        kind: ErrorKind::InvalidConfiguration,
                        message,
                    },
                ..
            }) => check_no_secret(&message),
            // Components cannot see secret values, so the host checks those and reports the error.
            Err(error @ (Error::Config(_) | Error::Key { .. } | Error::Weak { .. })) => {
                check_no_secret(&error.to_string())
            }
            Err(other) => Err(format!("wrong error kind: {other}")),
            // This vector has a short decryption key, which keyhost checks only when it decrypts.
            Ok(_) if vector["name"] == "pbkdf2/chain-dec-short" => Ok(()),
            Ok(_) => Err("accepted".to_owned()),
        }
    });
}
