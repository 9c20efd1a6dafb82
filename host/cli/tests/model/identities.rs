//! Finds out who can read a state, with the `age` program and AES-GCM but without keyhost.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use aes_gcm::aead::Aead;
use aes_gcm::{Aes256Gcm, KeyInit};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::failure::{Checked, ensure};
use crate::model::{OPERATOR, Readers};

const NONCE_LENGTH: usize = 12;

pub(crate) struct Identities {
    directory: PathBuf,
    recipients: BTreeMap<String, String>,
    /// Caches the result of [`Self::unwrap`] for each age file.
    unwrapped: HashMap<Vec<u8>, Vec<(String, Vec<u8>)>>,
}

#[derive(Debug, Default)]
pub(crate) struct Decrypted {
    pub(crate) readers: Readers,
    pub(crate) revision: Option<usize>,
    pub(crate) state: Value,
}

impl Identities {
    pub(crate) fn generate(directory: &Path, names: Readers) -> Self {
        let recipients = names.into_iter().map(|name| {
            let output = Command::new("age-keygen")
                .output()
                .expect("age-keygen is installed");
            let identity = String::from_utf8_lossy(&output.stdout);
            let recipient = identity
                .lines()
                .find_map(|line| line.strip_prefix("# public key: "));
            let recipient = recipient.expect("age-keygen prints the public key");
            fs::write(directory.join(&name), &output.stdout).expect("write an identity");
            let public_key = directory.join(format!("{name}.pub"));
            fs::write(public_key, format!("{recipient}\n")).expect("write a public key");
            (name, recipient.to_owned())
        });
        Self {
            directory: directory.to_owned(),
            recipients: recipients.collect(),
            unwrapped: HashMap::new(),
        }
    }

    pub(crate) fn recipient(&self, name: &str) -> &str {
        &self.recipients[name]
    }

    /// Tries every identity on every wrapped key. Returns `None` for a state in plaintext.
    pub(crate) fn decrypt(&mut self, state: &[u8]) -> Option<Decrypted> {
        let envelope: Value = serde_json::from_slice(state).ok()?;
        let payload = STANDARD.decode(envelope["encrypted_data"].as_str()?).ok()?;
        let mut wrapped_keys = BTreeSet::new();
        find_wrapped_keys(&envelope["meta"], &mut wrapped_keys);
        let mut decrypted = Decrypted::default();
        for wrapped in wrapped_keys {
            for (name, key) in self.unwrap(wrapped.as_bytes()) {
                decrypted.try_key(name, key, &payload);
            }
        }
        Some(decrypted)
    }

    /// Checks that a state exists, is encrypted for exactly `readers`, and holds `revision`.
    pub(crate) fn check_state(
        &mut self,
        name: &str,
        file: Option<&[u8]>,
        readers: &Readers,
        revision: usize,
    ) -> Checked {
        ensure!(file.is_some(), Unreadable, "{name} is missing");
        let actual = file.and_then(|contents| self.decrypt(contents));
        ensure!(actual.is_some(), WrongReaders, "{name} is not encrypted");
        let actual = actual.unwrap_or_default();
        ensure!(
            actual.readers.contains(OPERATOR),
            Unreadable,
            "the operator cannot read {name}"
        );
        ensure!(
            actual.readers == *readers,
            WrongReaders,
            "{name} can be read by {:?}, instead of {readers:?}",
            actual.readers
        );
        ensure!(
            actual.revision == Some(revision),
            Unreadable,
            "{name} holds revision {:?}, instead of {revision}",
            actual.revision
        );
        Ok(())
    }

    /// Returns the name of each identity that can decrypt an age file, with the plaintext.
    pub(crate) fn unwrap(&mut self, wrapped: &[u8]) -> &[(String, Vec<u8>)] {
        self.unwrapped.entry(wrapped.to_owned()).or_insert_with(|| {
            let names = self.recipients.keys();
            let key = |name| unwrap_key(&self.directory.join(name), wrapped);
            names
                .filter_map(|name| Some((name.clone(), key(name)?)))
                .collect()
        })
    }
}

impl Decrypted {
    /// Counts `name` as a reader if the key decrypts the payload, and returns whether it does.
    pub(crate) fn try_key(&mut self, name: &str, key: &[u8], payload: &[u8]) -> bool {
        let plaintext = decrypt_aes_gcm(key, payload).unwrap_or_default();
        let Ok(state) = serde_json::from_slice::<Value>(&plaintext) else {
            return false;
        };
        let revision = state["outputs"]["revision"]["value"].as_str();
        self.revision = revision.and_then(|number| number.parse().ok());
        self.readers.insert(name.to_owned());
        self.state = state;
        true
    }
}

/// Collects the age files in all nested layers of JSON and base64, because a leftover copy of a
/// wrapped key also grants access.
fn find_wrapped_keys(value: &Value, found: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => fields
            .values()
            .for_each(|field| find_wrapped_keys(field, found)),
        Value::Array(items) => items.iter().for_each(|item| find_wrapped_keys(item, found)),
        Value::String(text) if text.starts_with("-----BEGIN AGE") => {
            found.insert(text.clone());
        }
        Value::String(text) => {
            let bytes = STANDARD
                .decode(text)
                .unwrap_or_else(|_| text.clone().into());
            if let Ok(inner) = serde_json::from_slice(&bytes) {
                find_wrapped_keys(&inner, found);
            }
        }
        _ => {}
    }
}

fn unwrap_key(identity: &Path, wrapped: &[u8]) -> Option<Vec<u8>> {
    let mut age = Command::new("age")
        .args(["--decrypt", "--identity"])
        .arg(identity)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("age is installed");
    let input = age.stdin.as_mut().expect("a pipe");
    input.write_all(wrapped).expect("write to age");
    let output = age.wait_with_output().expect("wait for age");
    output.status.success().then_some(output.stdout)
}

pub(crate) fn decrypt_aes_gcm(key: &[u8], payload: &[u8]) -> Option<Vec<u8>> {
    let (nonce, ciphertext) = payload.split_first_chunk::<NONCE_LENGTH>()?;
    let cipher = Aes256Gcm::new_from_slice(key).ok()?;
    cipher.decrypt(nonce.into(), ciphertext).ok()
}
