//! How the key of stored data differs from one that the configuration would create now.

use keyhost_config::reference::Address;
use keyhost_secrets::shown_text::sanitize;
use serde_json::{Value, json};

use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::{Purpose, StoredMetadata};
use crate::keys::readers::Readers;
use crate::keys::recovery;
use crate::keys::team::error::TeamError;
use crate::keys::team::{self, Team};

/// The key derivation settings to compare. Decryption takes them from the metadata, so it succeeds
/// even if the configuration has changed them.
const PARAMETERS: [&str; 5] = [
    "hash_function",
    "iterations",
    "key_length",
    "memory_kib",
    "parallelism",
];

/// The key provider types that store an attribute on which a key service's policy can depend.
/// Decryption takes it from the metadata too.
pub(crate) const CONTEXTS: [(&str, &str); 2] = [
    ("aws_kms", "encryption_context"),
    ("openbao", "associated_data"),
];

/// The differences between stored metadata and the configuration.
#[derive(Clone, Debug)]
pub(crate) struct Drift {
    /// The readers that the metadata lists.
    pub(super) stored: Readers,
    /// The readers that a new key would have.
    pub(super) configured: Readers,
    /// A description of each key derivation setting that differs.
    parameters: Vec<String>,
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
        Self::compare(
            providers,
            address,
            Readers::of(metadata),
            &parameters(metadata),
        )
    }

    pub(super) fn compare(
        providers: &KeyProviders<'_>,
        address: &Address,
        stored: Readers,
        old: &[(String, Value)],
    ) -> Result<Self> {
        let team = providers.blocks.team_behind(address);

        // Create a new key only if the stored metadata has settings or recipients to compare with
        // the new key's. The metadata of a KMS key has neither, and this user might lack the
        // permission to create such a key. A team's members come from its key file instead.
        let is_team = team.as_ref() == Some(address);
        let (_, outside_team) = stored.split_team();
        let has_recipients = !is_team && !outside_team.recipients.is_empty();
        let new = if !has_recipients && old.is_empty() {
            StoredMetadata::new()
        } else {
            providers.provide(address, &Purpose::Encrypt)?.metadata
        };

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
            parameters: changed_parameters(old, &new),
        })
    }

    /// Whether a write would change the readers, other than a team key's members.
    pub(crate) fn changes_readers(&self) -> bool {
        !self
            .stored
            .changes_outside_team(&self.configured)
            .is_empty()
    }

    /// Describes every difference.
    pub(crate) fn describe(&self) -> Vec<String> {
        let mut lines = self.parameters.clone();
        let Some((stored, current)) = self.stored.generation.zip(self.configured.generation) else {
            lines.extend(describe_recipients(&self.stored, &self.configured));
            return lines;
        };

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

/// Describes each of the `old` key derivation settings that has another value in `new`.
fn changed_parameters(old: &[(String, Value)], new: &StoredMetadata) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, expected) in parameters(new) {
        let changed = old
            .iter()
            .find(|(other, found)| *other == name && *found != expected);
        if let Some((_, found)) = changed {
            lines.push(sanitize(&format!(
                "{name} is {found}, but {expected} is configured"
            )));
        }
    }
    lines
}

fn parameters(metadata: &StoredMetadata) -> Vec<(String, Value)> {
    let mut found = Vec::new();
    for (key, text) in metadata {
        let entry: Value = serde_json::from_str(text).unwrap_or_default();
        for name in PARAMETERS {
            if let Some(value) = entry.get(name) {
                found.push((format!("{name} of {key}"), value.clone()));
            }
        }
    }
    found
}
