//! Which keys a person has, and which generations those keys may know.

use std::collections::{BTreeMap, BTreeSet};

use keyhost_secrets::message::message;
use keyhost_secrets::shown_text;

use crate::error::Result;
use crate::keys::readers::{Readers, Recipient};
use crate::keys::team::contents::{Contents, Removal};
use crate::keys::team::error::refused;
use crate::keys::team::member::{Holder, ProviderKey, suggest_names};
use crate::keys::team::metadata::Id;
use crate::opentofu::team_commands::history;

/// The default name of a key from a `recovery` block, which says nothing about its owner.
const UNNAMED: &str = "recovery";

/// Whose access is checked.
#[non_exhaustive]
pub enum Who {
    /// A name, which stands for all of a person's keys, or a fingerprint or provider address.
    Name(String),
    /// The fingerprint of a given public key. Its owner may stay with another key.
    Key(String),
}

impl Who {
    /// The name or fingerprint.
    pub fn word(&self) -> String {
        let (Self::Name(word) | Self::Key(word)) = self;
        word.clone()
    }
}

pub(super) struct Person {
    /// Fingerprints and provider addresses, each with the names that it was recorded under.
    pub(super) keys: BTreeMap<String, BTreeSet<String>>,
}

impl Person {
    /// Resolves names in all `versions` of the key files, and among the comments of `recipients`.
    pub(super) fn find(
        who: &[Who],
        versions: &[&Contents],
        recipients: &[&Recipient],
    ) -> Result<Self> {
        let files: Vec<_> = versions.iter().copied().map(records).collect();

        let mut ids = BTreeSet::new();
        for who in who {
            match who {
                Who::Key(id) => {
                    ids.insert(id.clone());
                }
                Who::Name(id) if files.iter().flatten().any(|record| record.id == *id) => {
                    ids.insert(id.clone());
                }
                Who::Name(name) => ids.extend(keys_of(name, &files, recipients)?),
            }
        }

        let with_names = |id: String| {
            let names = files
                .iter()
                .flatten()
                .filter(|record| record.id == id)
                .map(|record| record.name.clone())
                .collect();
            (id, names)
        };
        Ok(Self {
            keys: ids.into_iter().map(with_names).collect(),
        })
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.keys.contains_key(id)
    }

    pub(super) fn is(&self, recipient: &Recipient) -> bool {
        let mut own = recipient.clone();
        self.keys.keys().any(|id| {
            own.fingerprint = Some(id.clone());
            own.has_same_key(recipient)
        })
    }

    /// Whether a provider member has an `age` block with this person among its recipients.
    pub(super) fn is_behind(&self, provider: &ProviderKey) -> bool {
        Readers::of(&provider.metadata)
            .recipients
            .iter()
            .any(|recipient| self.is(recipient))
    }

    /// The generations that this person may know, according to one version of a key file.
    pub(super) fn generations(&self, contents: &Contents) -> BTreeSet<Id> {
        let generations = &contents.generations;
        let all: BTreeSet<_> = generations
            .iter()
            .map(|generation| generation.reference.id)
            .collect();
        let is_member = contents.members.iter().any(|member| match &member.holder {
            Holder::Provider(provider) if self.is_behind(provider) => true,
            holder => self.has(&holder.id()),
        });
        if is_member {
            return all;
        }

        // A provider's passphrase or key may have been replaced because this person had it.
        let counts =
            |removal: &Removal| self.has(&removal.id) || removal.id.starts_with("key_provider.");
        generations
            .iter()
            .filter(|generation| generation.removed.iter().any(counts))
            .flat_map(|generation| {
                &all - &history::unknown_to(generations, &generation.reference.id)
            })
            .collect()
    }
}

/// The present and former holders in a key file.
fn records(contents: &Contents) -> Vec<Removal> {
    let removed = contents
        .generations
        .iter()
        .flat_map(|generation| generation.removed.clone());
    contents
        .holders()
        .map(|holder| holder.removal())
        .chain(removed)
        .collect()
}

/// The keys with this name. If a file has another name for one of them, that name's keys in the
/// same file count too.
fn keys_of(
    name: &str,
    files: &[Vec<Removal>],
    recipients: &[&Recipient],
) -> Result<BTreeSet<String>> {
    let mut ids: BTreeSet<_> = files
        .iter()
        .flatten()
        .filter(|record| record.name == name)
        .map(|record| record.id.clone())
        .collect();
    if ids.is_empty() {
        let known = files.iter().flatten().map(|record| record.name.as_str());
        let message = message!(
            "no key file has recorded a member or recovery key {}",
            shown_text::path(name.as_ref())
        )
        .or_help(suggest_names(name, known).as_deref())
        .help("check the name with `keyhost team list`, or pass the person's public key");
        return Err(refused(message));
    }

    let commented = recipients
        .iter()
        .filter(|recipient| recipient.comment.as_deref() == Some(name));
    ids.extend(commented.filter_map(|recipient| recipient.fingerprint.clone()));

    loop {
        let count = ids.len();
        for file in files {
            let names: BTreeSet<_> = file
                .iter()
                .filter(|record| ids.contains(&record.id) && record.name != UNNAMED)
                .map(|record| &record.name)
                .collect();
            let others = file.iter().filter(|record| names.contains(&record.name));
            ids.extend(others.map(|record| record.id.clone()));
        }
        if ids.len() == count {
            return Ok(ids);
        }
    }
}
