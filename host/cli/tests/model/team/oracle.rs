//! Finds out who can read a state encrypted with a team key. It does not use keyhost, but
//! implements `docs/reference/formats.md` independently.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::{hkdf, hmac, pbkdf2};
use serde_json::Value;

use super::case::{Name, PROVIDER};
use super::envelope::{self, Envelope, TEAM_ENTRY};
use super::files;
use crate::identities::{Decrypted, Identities, decrypt_aes_gcm};
use crate::model::Readers;

const SECRET_PREFIX: &[u8] = b"keyhost team v1 secret ";
const SECRET_LENGTH: usize = 32;
const ID_LENGTH: usize = 16;

pub(crate) struct Oracle {
    pub(crate) identities: Identities,
    /// The passphrases to try on each provider member, including those that were replaced.
    pub(crate) passphrases: BTreeSet<Name>,
    /// Caches the key for each passphrase and `metadata` line, because PBKDF2 is slow.
    derived: BTreeMap<(Name, String), Vec<u8>>,
    /// For each team secret, the people who could obtain it from any version of a key file. Old
    /// versions count, because people can keep copies.
    holders: BTreeMap<Vec<u8>, Readers>,
    /// For each generation ID, the people who could decrypt any of its states.
    readers: BTreeMap<String, Readers>,
}

/// The entries of a key file, and the identities that can unlock it.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Contents {
    pub(crate) members: Readers,
    pub(crate) recovery: Readers,
    /// The status of each generation, by ID.
    pub(crate) generations: BTreeMap<String, String>,
    /// The identities that can decrypt the secrets of all `generations` and verify the file's MAC.
    pub(crate) unlocked_by: Readers,
}

impl Oracle {
    pub(crate) fn new(identities: Identities) -> Self {
        Self {
            identities,
            passphrases: BTreeSet::new(),
            derived: BTreeMap::new(),
            holders: BTreeMap::new(),
            readers: BTreeMap::new(),
        }
    }

    /// Tries every identity or passphrase on every `secret` of the file, and records the secrets
    /// obtained.
    pub(crate) fn read_key_file(&mut self, text: &str) -> Contents {
        let mut contents = Contents::default();
        let mut ids = Vec::new();
        let mut unwrapped = Vec::new();
        let mut history = Vec::new();
        let mut metadata = None;
        let mut authenticated = String::new();
        let mut mac = Vec::new();
        let decode = |field| STANDARD.decode(field).unwrap_or_default();
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["generation", _, id, status] => {
                    ids.push(id.to_owned());
                    contents
                        .generations
                        .insert(id.to_owned(), status.to_owned());
                }
                ["member" | "provider", name, ..] => contents.members.extend([name.to_owned()]),
                ["recovery", name, ..] => contents.recovery.extend([name.to_owned()]),
                ["metadata", json] => metadata = Some(json),
                ["secret", data] => unwrapped.extend(match metadata.take() {
                    Some(metadata) => self.unwrap_for_provider(metadata, &decode(data)),
                    None => self.unwrap_for_key(&decode(data)),
                }),
                ["history", data] => history = decode(data),
                ["mac", data] => {
                    mac = decode(data);
                    break;
                }
                _ => {}
            }
            authenticated += &format!("{line}\n");
        }
        for (name, current) in &unwrapped {
            let earlier = decrypt_aes_gcm(&derive(current, &[], "history"), &history);
            let secrets = [&earlier.unwrap_or_default()[..], current].concat();
            let secrets = secrets.chunks(SECRET_LENGTH);
            for secret in secrets.clone() {
                self.holders
                    .entry(secret.to_owned())
                    .or_default()
                    .insert(name.clone());
            }
            let key = hmac::Key::new(hmac::HMAC_SHA256, &derive(current, &[], "file"));
            let is_authentic = hmac::verify(&key, authenticated.as_bytes(), &mac).is_ok();
            if is_authentic && secrets.map(generation_id).eq(ids.iter().cloned()) {
                contents.unlocked_by.insert(name.clone());
            }
        }
        contents
    }

    fn unwrap_for_key(&mut self, wrapped: &[u8]) -> Vec<(String, Vec<u8>)> {
        let secret = |(name, plaintext): &(String, Vec<u8>)| {
            Some((
                name.clone(),
                plaintext.strip_prefix(SECRET_PREFIX)?.to_owned(),
            ))
        };
        self.identities
            .unwrap(wrapped)
            .iter()
            .filter_map(secret)
            .collect()
    }

    fn unwrap_for_provider(&mut self, metadata: &str, wrapped: &[u8]) -> Vec<(String, Vec<u8>)> {
        let secret = |name: &Name| {
            let key = self.derived.entry((name, metadata.to_owned()));
            let key = key.or_insert_with(|| provider_key(name, metadata).unwrap_or_default());
            Some((
                (*name).to_owned(),
                decrypt_aes_gcm(&derive(key, &[], "member"), wrapped)?,
            ))
        };
        self.passphrases.iter().filter_map(secret).collect()
    }

    /// Finds the readers of a state by trying its recovery entry and every known team secret,
    /// regardless of the generation that its metadata names. Also returns the ID of the generation
    /// whose secret decrypts the state.
    pub(crate) fn read_state(&mut self, state: &[u8]) -> (Decrypted, Option<String>) {
        let mut decrypted = self.identities.decrypt(state).unwrap_or_default();
        let envelope = Envelope::parse(state);
        let mut generation = None;
        let salt = |entry: &String| {
            let metadata: Value = serde_json::from_str(entry).unwrap_or_default();
            envelope::decode(&metadata["salt"])
        };
        let salts: BTreeSet<_> = envelope.entries(TEAM_ENTRY).iter().map(salt).collect();
        let payload = envelope.payload();
        for salt in salts {
            for (secret, holders) in &self.holders {
                let key = derive(secret, &salt, "data key");
                for name in holders {
                    if decrypted.try_key(name, &key, &payload) {
                        generation = Some(generation_id(secret));
                    }
                }
            }
        }
        if let Some(id) = generation.clone() {
            let readers = self.readers.entry(id).or_default();
            readers.extend(decrypted.readers.iter().cloned());
        }
        (decrypted, generation)
    }

    /// Whether a person can write a state of the generation with this ID. The data key of one such
    /// state is enough, because a forger can reuse its metadata.
    pub(crate) fn can_forge(&self, name: Name, id: &str) -> bool {
        let secret = self.holders.iter().find(|it| generation_id(it.0) == id);
        secret.is_some_and(|(_, holders)| holders.contains(name))
            || self.readers.get(id).is_some_and(|it| it.contains(name))
    }
}

fn provider_key(passphrase: Name, metadata: &str) -> Option<Vec<u8>> {
    let entries: Value = serde_json::from_str(metadata).ok()?;
    let entry: Value = serde_json::from_str(entries[PROVIDER].as_str()?).ok()?;
    let iterations = serde_json::from_value(entry["iterations"].clone()).ok()?;
    let salt = envelope::decode(&entry["salt"]);
    let passphrase = files::passphrase(passphrase);
    let mut key = vec![0; serde_json::from_value(entry["key_length"].clone()).ok()?];
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA256,
        iterations,
        &salt,
        passphrase.as_bytes(),
        &mut key,
    );
    Some(key)
}

fn generation_id(secret: &[u8]) -> String {
    hex::encode(&derive(secret, &[], "id")[..ID_LENGTH])
}

fn derive(secret: &[u8], salt: &[u8], label: &str) -> [u8; 32] {
    let info = [b"keyhost team v1 ", label.as_bytes()];
    let mut key = [0; 32];
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
    let output = extracted.expand(&info, hkdf::HKDF_SHA256);
    output
        .and_then(|output| output.fill(&mut key))
        .expect("HKDF gives 32 bytes");
    key
}
