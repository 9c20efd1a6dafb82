//! Finds out who can read a state encrypted with a team key. It does not use keyhost, but
//! implements `docs/formats.md` independently.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::{hkdf, hmac};
use serde_json::Value;

use super::envelope::{self, Envelope, TEAM_ENTRY};
use crate::identities::{Decrypted, Identities, decrypt_aes_gcm};
use crate::model::Readers;

const SECRET_PREFIX: &[u8] = b"keyhost team v1 secret ";
const SECRET_LENGTH: usize = 32;
const ID_LENGTH: usize = 16;

pub(crate) struct Oracle {
    pub(crate) identities: Identities,
    /// For each team secret, the people who could obtain it from any version of a key file. Old
    /// versions count, because people can keep copies.
    holders: BTreeMap<Vec<u8>, Readers>,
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
            holders: BTreeMap::new(),
        }
    }

    /// Tries every identity on every `secret` of the file, and records the secrets obtained.
    pub(crate) fn read_key_file(&mut self, text: &str) -> Contents {
        let mut contents = Contents::default();
        let (mut ids, mut wrapped, mut history) = (Vec::new(), Vec::new(), Vec::new());
        let (mut authenticated, mut mac) = (String::new(), Vec::new());
        let decode = |field| STANDARD.decode(field).unwrap_or_default();
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["generation", _, id, status] => {
                    ids.push(id.to_owned());
                    contents
                        .generations
                        .insert(id.to_owned(), status.to_owned());
                }
                ["member", name, ..] => contents.members.extend([name.to_owned()]),
                ["recovery", name, ..] => contents.recovery.extend([name.to_owned()]),
                ["secret", data] => wrapped.push(decode(data)),
                ["history", data] => history = decode(data),
                ["mac", data] => {
                    mac = decode(data);
                    break;
                }
                _ => {}
            }
            authenticated += &format!("{line}\n");
        }
        for wrapped in wrapped {
            for (name, plaintext) in self.identities.unwrap(&wrapped) {
                let current = plaintext.strip_prefix(SECRET_PREFIX).unwrap_or_default();
                let earlier = decrypt_aes_gcm(&derive(current, &[], "history"), &history);
                let secrets = [&earlier.unwrap_or_default(), current].concat();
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
        }
        contents
    }

    /// Finds the readers of a state by trying its recovery entry and every known team secret,
    /// regardless of the generation that its metadata names. Also returns the ID of the generation
    /// whose secret decrypts the state.
    pub(crate) fn read_state(&mut self, state: &[u8]) -> (Decrypted, Option<String>) {
        let mut decrypted = self.identities.decrypt(state).unwrap_or_default();
        let (envelope, mut generation) = (Envelope::parse(state), None);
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
        (decrypted, generation)
    }
}

fn generation_id(secret: &[u8]) -> String {
    hex::encode(&derive(secret, &[], "id")[..ID_LENGTH])
}

fn derive(secret: &[u8], salt: &[u8], label: &str) -> [u8; 32] {
    let (info, mut key) = ([b"keyhost team v1 ", label.as_bytes()], [0; 32]);
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
    let output = extracted.expand(&info, hkdf::HKDF_SHA256);
    output
        .and_then(|output| output.fill(&mut key))
        .expect("HKDF gives 32 bytes");
    key
}
