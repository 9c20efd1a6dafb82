//! Keys of people. Each new key is random, and encrypted by [age](https://age-encryption.org)
//! to every recipient: `age --decrypt` recovers it without keyhost.

mod identities;
mod recipients;
mod said;

use std::sync::{Mutex, PoisonError};

use keyhost_policy::descriptor::{Attribute, AttributeType};
use keyhost_secrets::crypto::random;
use keyhost_secrets::secret::Secret;
use serde::{Deserialize, Serialize};

use crate::provider::{Error, KeyProvider, Native, NewKey, Result, Settings, optional};
use identities::Identities;
use recipients::Recipients;

pub(crate) const NATIVE: Native = Native {
    name: "age",
    has_public_keys: true,
    attributes,
    configure: |settings| Ok(Box::new(Age::new(&settings)?)),
};

/// The length of a new key, in bytes: AES-256.
const KEY_LENGTH: usize = 32;

fn attributes() -> Vec<Attribute> {
    use AttributeType::{ListOfString, String};
    vec![
        optional(
            "recipients",
            ListOfString,
            "Public keys of those who can read: age1…, ssh-ed25519 … or ssh-rsa ….",
        ),
        optional(
            "recipients_file",
            String,
            "A file with such keys, one on each line.",
        ),
        optional(
            "identity_file",
            String,
            "The private key to read with; by default ~/.ssh/id_ed25519 or ~/.ssh/id_rsa.",
        ),
    ]
}

/// The most recipients. To read a file of many more takes minutes, and anybody can write one.
const MOST_RECIPIENTS: usize = 200;

#[derive(Deserialize)]
struct Attributes {
    #[serde(default)]
    recipients: Vec<String>,
    recipients_file: Option<String>,
    identity_file: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct Metadata {
    /// An age file, in armor.
    encrypted_key: String,
}

struct Age {
    recipients: Recipients,
    /// For one at a time: a person has one passphrase to type, and one hardware key.
    identities: Mutex<Identities>,
}

impl Age {
    fn new(settings: &Settings) -> Result<Self> {
        let attributes: Attributes = settings.read()?;
        let path = |written: Option<String>| written.map(|written| settings.path(&written));
        let recipients_file = path(attributes.recipients_file);
        Ok(Self {
            recipients: Recipients::new(attributes.recipients, recipients_file.as_deref())?,
            identities: Mutex::new(Identities::new(path(attributes.identity_file))),
        })
    }
}

impl KeyProvider for Age {
    fn new_key(&self) -> Result<NewKey> {
        let failed = |error: &dyn std::error::Error| Error::Failed(error.to_string());
        let key = random::bytes(KEY_LENGTH).map_err(|error| failed(&error))?;
        let key = Secret::new(key);
        let metadata = Metadata {
            encrypted_key: self.recipients.encrypt(&key)?,
        };
        let metadata = serde_json::to_string(&metadata).map_err(|error| failed(&error))?;
        Ok(NewKey { key, metadata })
    }

    fn stored_key(&self, metadata: &str) -> Result<Secret> {
        let metadata: Metadata =
            serde_json::from_str(metadata).map_err(|error| Error::Metadata(error.to_string()))?;
        let identities = self.identities.lock();
        let mut identities = identities.unwrap_or_else(PoisonError::into_inner);
        match identities.decrypt(&metadata.encrypted_key) {
            Err(Error::Failed(reason)) => Err(Error::AccessDenied(reason)),
            result => result,
        }
    }

    fn has_public_keys(&self) -> bool {
        true
    }

    fn explain(&self) -> String {
        let number = self.recipients.len();
        let plural = if number == 1 { "" } else { "s" };
        format!("random bytes, encrypted by age to {number} recipient{plural}")
    }
}
