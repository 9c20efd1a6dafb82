//! Recognizes a passphrase that a member had before it was replaced.
//!
//! Whoever still has the old passphrase set would otherwise bring it back by adding the member
//! again. So the generation that replaces or removes it keeps the old entry in a note, encrypted
//! with its own secret, which the old passphrase does not unlock.

use keyhost_config::reference::Address;
use keyhost_secrets::secret::Secret;
use serde::{Deserialize, Serialize};

use super::contents::Contents;
use super::member::{Holder, Member, ProviderKey};
use super::secrets::Label;
use crate::error::{Result, plain_failure};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::StoredMetadata;

#[derive(Serialize, Deserialize)]
struct Entry {
    address: String,
    metadata: StoredMetadata,
    secret: String,
}

/// The note for a member's replaced entry, in the generation that has `secret`.
pub(crate) fn note(old: &Member, secret: &Secret) -> Result<Option<Vec<u8>>> {
    let Holder::Provider(key) = &old.holder else {
        return Ok(None);
    };

    let entry = Entry {
        address: key.address.to_string(),
        metadata: key.metadata.clone(),
        secret: hex::encode(&old.secret),
    };
    let json = serde_json::to_vec(&entry).map_err(plain_failure)?;
    Label::Replaced.seal(secret, &json).map(Some)
}

/// The number of the generation that replaced the key which the provider at `address` has now, if
/// any. A KMS is not asked, because its users are chosen by its permissions and not by its key.
///
/// A key that was removed and had no successor may return, as a removed public key may.
pub(crate) fn generation_of(
    providers: &KeyProviders<'_>,
    address: &Address,
    contents: &Contents,
    secrets: &[Secret],
) -> Option<u32> {
    let chain = providers.config.providers_behind(address);
    if !chain.iter().all(|block| providers.blocks.is_offline(block)) {
        return None;
    }

    let id = address.to_string();
    let mut own = None;
    let mut other = None;
    for (generation, secret) in contents.generations.iter().zip(secrets) {
        let number = generation.reference.number;
        let opened: Vec<_> = generation
            .notes
            .replaced
            .iter()
            .filter_map(|note| opens(providers, address, note, secret))
            .collect();
        let is_removal = generation.removed.iter().any(|removal| removal.id == id);

        if opened.contains(&true) {
            // A merge that drops an old branch's entry does not make that key more recent.
            if is_removal || own.is_none() {
                own = Some(number);
            }
        } else if is_removal || !opened.is_empty() {
            other = Some(number);
        }
    }

    let had_successor = other >= own || contents.member(&id).is_some();
    if had_successor { own } else { None }
}

/// Whether the key that the provider at `address` has now decrypts the entry in a note. Returns
/// `None` if the note is invalid or about another provider.
fn opens(
    providers: &KeyProviders<'_>,
    address: &Address,
    note: &[u8],
    secret: &Secret,
) -> Option<bool> {
    let json = Label::Replaced.open(secret, note).ok()??;
    let entry: Entry = serde_json::from_slice(json.expose()).ok()?;
    if entry.address != address.to_string() {
        return None;
    }

    let key = ProviderKey {
        address: address.clone(),
        services: Vec::new(),
        metadata: entry.metadata,
    };
    let sealed = hex::decode(entry.secret).ok()?;
    Some(key.unwrap_secret(providers, &sealed).is_ok())
}
