//! Which keys a person has, and which generations those keys may know.

use std::collections::{BTreeMap, BTreeSet};

use keyhost_secrets::message::message;
use keyhost_secrets::shown_text;

use crate::error::Result;
use crate::keys::readers::{Readers, Recipient};
use crate::keys::team::contents::{Contents, Removal};
use crate::keys::team::error::refused;
use crate::keys::team::member::{Holder, ProviderKey};
use crate::keys::team::metadata::Id;
use crate::opentofu::team::history;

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

/// Fingerprints and provider addresses, each with the names that it was recorded under.
pub(super) struct Person(pub(super) BTreeMap<String, BTreeSet<String>>);

impl Person {
    /// Resolves names in all `versions` of the key files, and among the comments of `recipients`.
    pub(super) fn find(
        who: &[Who],
        versions: &[&Contents],
        recipients: &[&Recipient],
    ) -> Result<Self> {
        let files = Vec::from_iter(versions.iter().copied().map(records));
        let mut ids = BTreeSet::new();
        for who in who {
            match who {
                Who::Key(id) => ids.extend([id.clone()]),
                Who::Name(id) if files.iter().flatten().any(|it| it.id == *id) => {
                    ids.extend([id.clone()]);
                }
                Who::Name(name) => ids.extend(keys_of(name, &files, recipients)?),
            }
        }
        let with_names = |id: String| {
            let own = files.iter().flatten().filter(|it| it.id == id);
            let names = own.map(|it| it.name.clone()).collect();
            (id, names)
        };
        Ok(Self(ids.into_iter().map(with_names).collect()))
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    pub(super) fn is(&self, recipient: &Recipient) -> bool {
        let mut own = recipient.clone();
        self.0.keys().any(|id| {
            own.fingerprint = Some(id.clone());
            own.has_same_key(recipient)
        })
    }

    /// Whether a provider member has an `age` block with this person among its recipients.
    pub(super) fn is_behind(&self, provider: &ProviderKey) -> bool {
        Readers::of(&provider.metadata)
            .recipients
            .iter()
            .any(|it| self.is(it))
    }

    /// The generations that this person may know, according to one version of a key file.
    pub(super) fn generations(&self, contents: &Contents) -> BTreeSet<Id> {
        let generations = &contents.generations;
        let all = BTreeSet::from_iter(generations.iter().map(|it| it.reference.id));
        let is_member = contents.members.iter().any(|it| match &it.holder {
            Holder::Provider(provider) if self.is_behind(provider) => true,
            holder => self.has(&holder.id()),
        });
        if is_member {
            return all;
        }
        // A provider's passphrase or key may have been replaced because this person had it.
        let counts = |it: &Removal| self.has(&it.id) || it.id.starts_with("key_provider.");
        let removals = generations
            .iter()
            .filter(|it| it.removed.iter().any(counts));
        let known = removals.map(|it| &all - &history::unknown_to(generations, &it.reference.id));
        known.flatten().collect()
    }
}

/// The present and former holders in a key file.
fn records(contents: &Contents) -> Vec<Removal> {
    let removed = contents
        .generations
        .iter()
        .flat_map(|it| it.removed.clone());
    contents
        .holders()
        .map(|it| it.removal())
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
    let named = files.iter().flatten().filter(|it| it.name == name);
    let mut ids = BTreeSet::from_iter(named.map(|it| it.id.clone()));
    if ids.is_empty() {
        return Err(refused(message!(
            "no key file has recorded a member or recovery key {}",
            shown_text::path(name.as_ref()),
            help = "check the name with `keyhost team list`, or pass the person's public key"
        )));
    }
    let commented = recipients
        .iter()
        .filter(|it| it.comment.as_deref() == Some(name));
    ids.extend(commented.filter_map(|it| it.fingerprint.clone()));
    loop {
        let count = ids.len();
        for file in files {
            let own = file
                .iter()
                .filter(|it| ids.contains(&it.id) && it.name != UNNAMED);
            let names = BTreeSet::from_iter(own.map(|it| &it.name));
            let others = file.iter().filter(|it| names.contains(&it.name));
            ids.extend(others.map(|it| it.id.clone()));
        }
        if ids.len() == count {
            return Ok(ids);
        }
    }
}
