//! How the key of stored data differs from one that the configuration would create now.

use std::collections::BTreeSet;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::shown_text::sanitize;
use serde_json::{Value, json};

use crate::error::Result;
use crate::keys::key_provider::key_version::VersionChange;
use crate::keys::key_provider::metadata::{Purpose, StoredMetadata};
use crate::keys::key_provider::{KeyProviders, costs};
use crate::keys::readers::Readers;
use crate::keys::recovery;
use crate::keys::team::error::TeamError;
use crate::keys::team::{self, Team};

/// The key provider types that store an attribute on which a key service's policy can depend.
/// Decryption takes it from the metadata, so it succeeds even if the configuration has changed it.
pub(crate) const CONTEXTS: [(&str, &str); 2] = [
    ("aws_kms", "encryption_context"),
    ("openbao", "associated_data"),
];

/// The differences between stored metadata and the configuration.
#[derive(Clone, Debug)]
pub(crate) struct Drift {
    /// The readers that the metadata lists.
    stored: Readers,
    /// The readers that a new key would have.
    configured: Readers,
    /// A description of each key derivation setting and key version that differs.
    settings: Vec<String>,
    /// A description of each context that differs.
    contexts: Vec<String>,
}

impl Drift {
    /// Compares stored metadata, without its `external_data` wrappers, with the key provider at
    /// `address`.
    ///
    /// # Errors
    /// If the provider or the `recovery` block cannot be used.
    pub(crate) fn of(
        providers: &KeyProviders<'_>,
        address: &Address,
        metadata: &StoredMetadata,
    ) -> Result<Self> {
        let mut drift = Self::of_readers(providers, address, Readers::of(metadata))?;
        drift.settings = costs::differences(providers, address, metadata)?;

        for block in providers.config.providers_behind(address) {
            if let Some(entry) = metadata.get(providers.config.metadata_key(&block)?)
                && let Some(change) = VersionChange::of(providers, &block, entry)
            {
                drift.settings.push(format!(
                    "it needs key version {} of {block}, but the block names version {}",
                    change.stored, change.configured
                ));
            }
            if let Some(attribute) = changed_context(providers, &block, metadata) {
                drift.contexts.push(format!(
                    "the {attribute} of {block} is not the configured one"
                ));
            }
        }
        Ok(drift)
    }

    /// Compares only the readers.
    pub(super) fn of_readers(
        providers: &KeyProviders<'_>,
        address: &Address,
        stored: Readers,
    ) -> Result<Self> {
        let team = providers.blocks.team_behind(address);
        let new = new_recipients(providers, address, &stored)?;

        let configured = match team {
            Some(team) => {
                let team = Team::load(providers, &team)?;
                team::recovery::check_block(providers.config, &team)?;
                team.file
                    .contents
                    .readers()
                    .with_providers_of(&Readers::of(&new))
            }
            None => Readers {
                recovery: recovery::recipients(providers.config)?,
                ..Readers::of(&new)
            },
        };

        Ok(Self {
            stored,
            configured,
            settings: Vec::new(),
            contexts: Vec::new(),
        })
    }

    /// Whether a write would change the context, or readers other than a team key's members.
    pub(crate) fn changes_access(&self) -> bool {
        let readers = self.stored.changes_outside_team(&self.configured);
        !readers.is_empty() || !self.contexts.is_empty()
    }

    /// Whether a new key is known to differ from the stored one.
    pub(super) fn is_outdated(&self) -> bool {
        self.stored.differs_from(&self.configured)
            || !self.settings.is_empty()
            || !self.contexts.is_empty()
    }

    /// Describes every difference.
    pub(crate) fn describe(&self) -> Vec<String> {
        [&self.settings[..], &self.describe_readers(), &self.contexts].concat()
    }

    fn describe_readers(&self) -> Vec<String> {
        let Some((stored, current)) = self.stored.generation.zip(self.configured.generation) else {
            return describe_recipients(&self.stored, &self.configured);
        };

        let mut lines = Vec::new();
        let (members, others) = self.stored.split_team();
        let (configured_members, configured_others) = self.configured.split_team();
        if stored == current {
            for reader in self.stored.unlisted(&self.configured) {
                lines.push(TeamError::UnlistedReader(reader).to_string());
            }
        } else if stored.number < current.number {
            lines.push(format!(
                "it uses generation {}, but the current one is {}",
                stored.number, current.number
            ));
            // A new member can decrypt the state through the key file without being in its
            // metadata, so only members that are no longer configured matter.
            for reader in members.without(&configured_members).labels() {
                lines.push(format!("{reader} was removed, but can read it"));
            }
        }

        lines.extend(describe_recipients(&others, &configured_others));
        lines
    }
}

impl KeyProviders<'_> {
    /// Like [`Readers::changes`], but takes a team's members from its key file. The old metadata lacks
    /// those who joined after the last write, although they can read the data.
    #[doc(hidden)]
    pub fn reader_changes(&self, before: &Readers, after: &Readers) -> Vec<String> {
        let team = [TargetName::State, TargetName::Plan]
            .iter()
            .filter_map(|name| Team::load(self, &self.blocks.team_of(name)?).ok())
            .find(|team| after.generation == Some(team.file.contents.current().reference));
        let Some((team, old)) = team.zip(before.generation) else {
            return before.changes(after);
        };

        let contents = &team.file.contents;
        let Some(position) = contents.position(&old) else {
            let mut lines = vec![format!("changed the team key to {}", team.block.name())];
            lines.extend(before.changes_outside_team(after));
            return lines;
        };

        let mut known = before.clone();
        let (members, _) = after.split_team();
        known.recipients.extend(members.without(before).recipients);
        let mut lines = known.changes(after);

        let mut seen: BTreeSet<_> = contents.ids().collect();
        let listed = before.recipients.iter().chain(&before.recovery);
        seen.extend(listed.filter_map(|key| key.fingerprint.clone()));
        for generation in &contents.generations[position + 1..] {
            for removal in &generation.removed {
                if seen.insert(removal.id.clone()) {
                    lines.push(format!("removed {}", sanitize(&removal.name)));
                }
            }
        }
        lines
    }
}

/// The metadata of a new key from each block that lists recipients, if the stored key has any
/// outside a team key. No other block is asked, because this user may lack the permission to create
/// a KMS key.
fn new_recipients(
    providers: &KeyProviders<'_>,
    address: &Address,
    stored: &Readers,
) -> Result<StoredMetadata> {
    let mut new = StoredMetadata::new();
    let (_, outside_team) = stored.split_team();
    if outside_team.recipients.is_empty() {
        return Ok(new);
    }

    for block in providers.config.providers_behind(address) {
        let name = providers.config.metadata_key(&block)?;
        if providers.blocks.is_age(&block) || outside_team.providers.iter().any(|key| key == name) {
            new.extend(providers.provide(&block, &Purpose::Encrypt)?.metadata);
        }
    }
    Ok(new)
}

fn describe_recipients(stored: &Readers, configured: &Readers) -> Vec<String> {
    let extra = stored.without(configured).labels();
    if !extra.is_empty() && !stored.differs_from(configured) {
        return vec!["the metadata does not identify its age recipients".to_owned()];
    }

    let mut lines = Vec::new();
    for reader in extra {
        lines.push(format!("{reader} can read it, but is not configured"));
    }
    for reader in configured.without(stored).labels() {
        lines.push(format!("{reader} is configured, but cannot read it"));
    }
    lines
}

/// The block's context attribute, if the metadata has another value for it. This creates no key to
/// compare with, because the user might only be allowed to decrypt.
pub(crate) fn changed_context(
    providers: &KeyProviders<'_>,
    address: &Address,
    metadata: &StoredMetadata,
) -> Option<&'static str> {
    let (_, field) = CONTEXTS.iter().find(|(kind, _)| *kind == address.kind())?;
    providers.blocks.registered(address)?;

    let key = providers.config.metadata_key(address).ok()?;
    let stored: Value = serde_json::from_str(metadata.get(key)?).ok()?;
    let block = providers.blocks.plain_attributes(address).ok()?;

    let is_set = |value: &&Value| ![json!(null), json!(""), json!({})].contains(value);
    (stored.get(field).filter(is_set) != block.get(*field).filter(is_set)).then_some(field)
}
