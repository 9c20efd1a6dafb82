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
        let has_recipients = !is_team && !stored.split_team().1.recipients.is_empty();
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
        let changed = parameters(&new).into_iter().filter_map(|(name, expected)| {
            let (_, found) = old
                .iter()
                .find(|(other, found)| *other == name && *found != expected)?;
            Some(sanitize(&format!(
                "{name} is {found}, but {expected} is configured"
            )))
        });
        Ok(Self {
            stored,
            configured,
            parameters: changed.collect(),
        })
    }

    /// Describes every difference.
    pub(crate) fn describe(&self) -> Vec<String> {
        let mut lines = self.parameters.clone();
        let (Some(stored), Some(current)) = (self.stored.generation, self.configured.generation)
        else {
            lines.extend(describe_recipients(&self.stored, &self.configured));
            return lines;
        };
        let [(members, others), (configured_members, configured_others)] =
            [&self.stored, &self.configured].map(Readers::split_team);
        // A new member can decrypt the state through the key file without being in its metadata, so
        // only members that are no longer configured matter.
        let extra = members.without(&configured_members).labels();
        if stored == current {
            let unlisted = self.stored.unlisted(&self.configured).into_iter();
            lines.extend(unlisted.map(|it| TeamError::UnlistedReader(it).to_string()));
        } else if stored.number < current.number {
            lines.push(format!(
                "it uses generation {}, but the current one is {}",
                stored.number, current.number
            ));
            lines.extend(
                extra
                    .iter()
                    .map(|it| format!("{it} was removed, but can read it")),
            );
        }
        lines.extend(describe_recipients(&others, &configured_others));
        lines
    }
}

fn describe_recipients(stored: &Readers, configured: &Readers) -> Vec<String> {
    let extra = stored.without(configured);
    let missing = configured.without(stored);
    let extra = extra.labels();
    if !extra.is_empty() && !stored.differs_from(configured) {
        return vec!["the metadata does not identify its age recipients".to_owned()];
    }
    let extra = extra
        .iter()
        .map(|it| format!("{it} can read it, but is not configured"));
    let missing = missing.labels().into_iter();
    let missing = missing.map(|it| format!("{it} is configured, but cannot read it"));
    extra.chain(missing).collect()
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

fn parameters(metadata: &StoredMetadata) -> Vec<(String, Value)> {
    let mut found = Vec::new();
    for (key, text) in metadata {
        let entry: Value = serde_json::from_str(text).unwrap_or_default();
        let get = |name: &&str| Some((format!("{name} of {key}"), entry.get(name)?.clone()));
        found.extend(PARAMETERS.iter().filter_map(get));
    }
    found
}
