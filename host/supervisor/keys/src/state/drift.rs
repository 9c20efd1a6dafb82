//! Finds *drift*: how the key of stored data differs from one that the configuration would create.
//!
//! Decryption takes its parameters from the stored metadata, so data stays readable after its block
//! is edited. A recipient who was removed from the block, for example, can read a state until it is
//! rewritten. So `status` and `state rotate --check` compare the metadata with the configuration:
//!
//! - the [`Readers`]: their `age_part` is the recipients of `age` blocks, their `team_part` is a
//!   team's members and the recovery keys, and their *generation* is the team secret's version;
//! - the *settings*: the costs of a key derivation, the version of a KMS key, and an opaque block's text;
//! - the *contexts*: values that a KMS binds to the wrapped key.

use std::collections::BTreeSet;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_providers::block_digest;
use keyhost_providers::class::Class;
use keyhost_providers::context::{changed_context, context_changes};
use keyhost_providers::costs::Differences;
use keyhost_providers::key_version::{KeyVersion, VersionChange};
use keyhost_providers::kms::wrap_version;
use keyhost_providers::metadata::{Purpose, StoredMetadata};
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::shown_text::sanitize;
use keyhost_team::contents::Contents;
use keyhost_team::error::TeamError;
use keyhost_team::readers::Readers;

use crate::error::{Result, failure};
use crate::key_provider::KeyProviders;
use crate::recovery;

/// The differences between stored metadata and the configuration.
#[derive(Clone, Debug)]
pub struct Drift {
    /// The readers that the metadata lists.
    stored: Readers,
    /// The readers that a new key would have.
    configured: Readers,
    /// The settings that differ, or could not be compared.
    settings: Differences,
    /// A description of each context that differs.
    contexts: Vec<String>,
}

impl Drift {
    /// Compares stored metadata, without its `external_data` wrappers, with the key provider at
    /// `address`. Fails if the provider or the `recovery` block cannot be used.
    pub fn of(
        providers: &KeyProviders<'_>,
        address: &Address,
        metadata: &StoredMetadata,
    ) -> Result<Self> {
        let mut drift = Self::of_readers(providers, address, Readers::of(metadata))?;
        drift.settings = providers.cost_differences(address, metadata)?;

        for block in providers.config().providers_behind(address) {
            if let Some(entry) = metadata.get(providers.config().metadata_key(&block)?)
                && let Some(change) = VersionChange::of(providers, &block, entry)
            {
                drift.settings.found.push(format!(
                    "it needs key version {} of {block}, but the block names version {}",
                    change.stored, change.configured
                ));
            }
            drift.add_current_version(providers, &block, metadata)?;
            if block_digest::has_changed(providers, &block, metadata)? {
                drift.settings.found.push(format!(
                    "{block} has changed since it encrypted the data, and may name another master key"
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

    /// Compares the key version that the metadata records with the one that wraps new keys. Versions
    /// are not ordered, because some are random, and a service can go back to an earlier one.
    fn add_current_version(
        &mut self,
        providers: &KeyProviders<'_>,
        block: &Address,
        stored: &StoredMetadata,
    ) -> Result<()> {
        // A recovery identity is for when the service is unavailable.
        if providers.has_recovery_identity() {
            return Ok(());
        }

        let name = providers.config().metadata_key(block)?;
        let class = providers.blocks().class(block);
        let version =
            |metadata: &StoredMetadata| KeyVersion::of(metadata.get(name)?, class).recorded();
        let needed = version(stored);
        let is_component = class == Some(Class::Kms);
        let needs_request = match needed {
            // `VersionChange` has compared the version that a block names.
            Some(_) if is_component => {
                wrap_version(providers.config(), block, &*providers.blocks().load(block)?).is_none()
            }
            Some(_) => true,
            // OpenTofu's own `gcp_kms` stores no version, although the service names one.
            None => is_component && stored.contains_key(name),
        };
        if !needs_request {
            return Ok(());
        }

        let subject = format!("the key version of {block}");
        let current = match providers.new_metadata(block) {
            Ok(new) => version(&new),
            Err(error) => {
                self.settings.add_unchecked(&subject, &error);
                return Ok(());
            }
        };
        match (needed, current) {
            (needed, current) if needed == current => {}
            (Some(needed), Some(current)) => self.settings.found.push(format!(
                "it needs key version {needed} of {block}, but the KMS now encrypts with version {current}"
            )),
            (None, _) => self.settings.found.push(format!(
                "it does not record its key version of {block}, so it may need an earlier one"
            )),
            (Some(_), None) => {
                let error = failure("the KMS did not name its key version");
                self.settings.add_unchecked(&subject, &error);
            }
        }
        Ok(())
    }

    /// Compares only the readers, for `StateEncryption::changes_readers`, which has no metadata.
    pub(super) fn of_readers(
        providers: &KeyProviders<'_>,
        address: &Address,
        stored: Readers,
    ) -> Result<Self> {
        let team = providers.teams().team_behind(address);
        let new = new_metadata_with_recipients(providers, address, &stored)?;

        let configured = match team {
            Some(team) => {
                let team = providers.teams().load(&team)?;
                // No new key can be created while the `recovery` block has a key that the key file
                // lacks, so fail as a write would.
                keyhost_team::recovery::check_block(providers.config(), &team)?;
                // The chain may combine the team key with `age` blocks, whose recipients count too.
                team.file
                    .contents
                    .readers()
                    .with_age_recipients_of(&Readers::of(&new))
            }
            None => {
                let mut readers = Readers::of(&new);
                readers.recovery = recovery::recipients(providers.config())?;
                readers
            }
        };

        Ok(Self {
            stored,
            configured,
            settings: Differences::default(),
            contexts: Vec::new(),
        })
    }

    /// Whether a write would change a context or the readers. If both sides have a team key, its
    /// members and recovery keys do not count: an old checkout cannot bring one back unnoticed,
    /// because the team key refuses a state that is newer than its key file.
    pub fn changes_access(&self) -> bool {
        let readers = self.stored.changes_outside_team(&self.configured);
        !readers.is_empty() || !self.contexts.is_empty()
    }

    /// Whether a new key is known to differ from the stored one.
    pub(super) fn is_outdated(&self) -> bool {
        self.stored.differs_from(&self.configured)
            || !self.settings.found.is_empty()
            || !self.contexts.is_empty()
    }

    /// Like [`Self::is_outdated`], but fails if the answer depends on a setting that was not compared.
    pub(super) fn needs_rotation(&self) -> Result<bool> {
        match self.settings.unchecked.first() {
            Some(reason) if !self.is_outdated() => Err(failure(reason.clone())),
            _ => Ok(self.is_outdated()),
        }
    }

    /// Describes the differences, one in each line. A generation that is newer than the key file
    /// gets no line, although it counts for [`Self::is_outdated`].
    pub fn describe(&self) -> Vec<Message> {
        let mut lines = Vec::from_iter(self.settings.found.iter().map(Message::new));
        lines.extend(self.describe_readers());
        lines.extend(self.contexts.iter().map(Message::new));
        lines.extend(self.settings.unchecked.iter().cloned());
        lines
    }

    fn describe_readers(&self) -> Vec<Message> {
        let Some((stored, current)) = self.stored.generation().zip(self.configured.generation())
        else {
            // At least one side has no team key, so all readers are compared directly.
            return describe_recipients(&self.stored, &self.configured);
        };

        let mut lines = Vec::new();
        // A stored generation with a higher number, or the current number and another ID, is not in
        // the key file. It gets no line, because the team key refuses to decrypt such data.
        if stored == current {
            // Someone who was added on an unmerged branch is in the metadata, but not in the file.
            for reader in self.stored.unlisted_readers(&self.configured) {
                lines.push(TeamError::UnlistedReader(reader).explain());
            }
        } else if stored.number < current.number {
            lines.push(message!(
                "it uses generation {}, but the current one is {}",
                stored.number,
                current.number
            ));
            // A new member can decrypt the state through the key file without being in its
            // metadata, so only members that are no longer configured matter.
            let removed = self
                .stored
                .team_part()
                .without(&self.configured.team_part());
            for reader in removed.labels() {
                lines.push(message!("{reader} was removed, but can read it"));
            }
        }

        lines.extend(describe_recipients(
            &self.stored.age_part(),
            &self.configured.age_part(),
        ));
        lines
    }
}

#[doc(hidden)]
impl KeyProviders<'_> {
    /// Describes who gained or lost access when data was rewritten.
    ///
    /// This is like [`Readers::changes`], but also consults a team's key file. The old metadata
    /// lacks the members who joined after the last write, although they could read the data.
    pub fn reader_changes(&self, before: &Readers, after: &Readers) -> Vec<String> {
        // The team that wrote the data is the one whose current generation `after` has. Without
        // such a key file, only the metadata is compared.
        let writing_team = [TargetName::State, TargetName::Plan]
            .iter()
            .filter_map(|name| self.teams().load(&self.teams().team_of(name)?).ok())
            .find(|team| after.generation() == Some(team.file.contents.current().reference));
        let Some((team, old_generation)) = writing_team.zip(before.generation()) else {
            return before.changes(after);
        };

        let contents = &team.file.contents;
        let Some(old_position) = contents.position(&old_generation) else {
            // The data had another team's key, so this file cannot say who could read it.
            let mut lines = vec![format!("changed the team key to {}", team.block.name())];
            lines.extend(before.changes_outside_team(after));
            return lines;
        };

        // Current members could already read the data, so none is "added". A new recovery key is.
        let mut could_read = before.clone();
        could_read
            .recipients
            .extend(after.team_part().without(before).recipients);

        let mut lines = could_read.changes(after);
        lines.extend(describe_unlisted_removals(contents, old_position, before));
        lines
    }
}

/// Describes the removals since the generation at `position` that a comparison of public keys
/// misses: those of a provider, and of someone who both joined and left since the last write.
fn describe_unlisted_removals(
    contents: &Contents,
    position: usize,
    before: &Readers,
) -> Vec<String> {
    // Skip whoever is in the team again, and whoever `before` lists, which the comparison covers. A
    // public key's ID is its fingerprint.
    let mut skipped_ids: BTreeSet<_> = contents.ids().collect();
    let listed = before.recipients.iter().chain(&before.recovery);
    skipped_ids.extend(listed.filter_map(|key| key.fingerprint.clone()));

    let mut lines = Vec::new();
    for generation in &contents.generations[position + 1..] {
        for removal in &generation.removed {
            if skipped_ids.insert(removal.id.clone()) {
                lines.push(format!("removed {}", sanitize(&removal.name)));
            }
        }
    }
    lines
}

/// The metadata of a new key from each block that lists recipients, if the stored key has any
/// outside a team key. No other block is asked, because this user may lack the permission to create
/// a KMS key.
fn new_metadata_with_recipients(
    providers: &KeyProviders<'_>,
    address: &Address,
    stored: &Readers,
) -> Result<StoredMetadata> {
    let mut new = StoredMetadata::new();
    let outside_team = stored.age_part();
    if outside_team.recipients.is_empty() {
        return Ok(new);
    }

    for block in providers.config().providers_behind(address) {
        let name = providers.config().metadata_key(&block)?;
        if providers.blocks().is_age(&block) || outside_team.has_recipients_in(name) {
            new.extend(providers.provide(&block, &Purpose::Encrypt)?.metadata);
        }
    }
    Ok(new)
}

fn describe_recipients(stored: &Readers, configured: &Readers) -> Vec<Message> {
    let extra = stored.without(configured).labels();
    // Older metadata only counts its age keys. They then match no configured key, but are not known
    // to differ either.
    if !extra.is_empty() && !stored.differs_from(configured) {
        return vec![message!(
            "the metadata does not identify its age recipients"
        )];
    }

    let mut lines = Vec::new();
    for reader in extra {
        lines.push(message!("{reader} can read it, but is not configured"));
    }
    for reader in configured.without(stored).labels() {
        lines.push(message!("{reader} is configured, but cannot read it"));
    }
    lines
}

/// How a `new` key would change the age recipients, recovery keys or context of stored data.
pub fn access_changes(stored: &StoredMetadata, new: &StoredMetadata) -> Vec<String> {
    let mut changes = Readers::of(stored).changes_outside_team(&Readers::of(new));
    changes.extend(context_changes(stored, new));
    changes
}
