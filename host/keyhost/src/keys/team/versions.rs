//! The KMS key versions that the provider members' entries in a key file need.
//!
//! `rekey` does not rewrite the key file, so an entry keeps its version until the next generation.

use keyhost_config::reference::Address;
use keyhost_secrets::shown_text::sanitize;
use keyhost_secrets::threads;
use serde::Serialize;

use super::Team;
use super::member::{ProviderKey, describe_services};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::key_version::{
    CurrentVersions, KeyVersion, Unchecked, silent_provider,
};
use crate::keys::key_provider::resolve::Implementation;

/// How many members are checked in parallel. Each may wait for a KMS that cannot be reached.
const MAXIMUM_THREADS: usize = 8;

/// The version of one KMS key that a provider member's entry needs.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct MemberVersion {
    /// The key file.
    #[serde(skip)]
    pub file: String,
    /// The member's address.
    pub member: String,
    /// The KMS block in the member's chain, by the name under which its metadata is stored.
    pub provider: String,
    /// The version that the entry needs, if it records one.
    pub version: Option<String>,
    /// The version that the KMS encrypts with now, if this user could find that out.
    pub current: Option<String>,
    /// Why the two were not compared. `None` if they were, or if the KMS keeps all its versions.
    pub unchecked: Option<String>,
}

impl MemberVersion {
    /// Names the member and, if that is another block, the KMS.
    pub fn subject(&self) -> String {
        if self.member == self.provider {
            self.member.clone()
        } else {
            format!("{} (through {})", self.member, self.provider)
        }
    }

    /// Describes the problem if the entry needs another version than the current one. Versions are
    /// not ordered, because Azure's and Oracle's are random.
    pub fn problem(&self) -> Option<String> {
        let version = self.version.as_ref()?;
        let current = self.current.as_ref()?;
        if version == current {
            return None;
        }

        let subject = self.subject();
        Some(format!(
            "the entry for {subject} needs key version {version}, but the KMS now encrypts with version {current}"
        ))
    }
}

/// Lists the KMS keys that the members' entries need, and asks each for its current version.
/// This neither prompts nor fails, because a member with a private key needs no KMS.
pub(crate) fn member_versions(
    team: &Team,
    providers: &KeyProviders<'_>,
    answers: &CurrentVersions,
) -> Vec<MemberVersion> {
    let entries: Vec<_> = team
        .file
        .contents
        .providers()
        .flat_map(|key| key.metadata.keys().map(move |name| (key, name)))
        .collect();
    let versions = threads::map(&entries, MAXIMUM_THREADS, |(key, name)| {
        member_version(team, providers, answers, key, name)
    });
    versions.into_iter().flatten().collect()
}

/// Returns `None` if the metadata called `name` does not belong to a KMS.
fn member_version(
    team: &Team,
    providers: &KeyProviders<'_>,
    answers: &CurrentVersions,
    key: &ProviderKey,
    name: &str,
) -> Option<MemberVersion> {
    let config = providers.config;
    let blocks = &providers.blocks;
    let block = config
        .providers_behind(&key.address)
        .into_iter()
        .find(|block| config.metadata_key(block).is_ok_and(|other| other == name));
    let stored = KeyVersion::of(&key.metadata[name]);

    let is_kms = match block
        .as_ref()
        .map(|block| (block, blocks.provider_type(block)))
    {
        Some((_, Ok(Implementation::Component(_)))) => false,
        // A KMS component, whatever it calls its fields.
        Some((block, Ok(_))) if blocks.registered(block).is_none() => true,
        _ => stored != KeyVersion::Absent,
    };
    if !is_kms {
        return None;
    }

    let version = stored.recorded();
    let current = match (&version, &block) {
        // AWS rotates transparently, so there is no version to retire.
        (None, Some(block)) if block.kind() == "aws_kms" => Ok(None),
        (None, _) => Err(Unchecked::Unrecorded),
        (Some(_), None) => Err(Unchecked::Undeclared),
        (Some(_), Some(block)) => current_version(providers, answers, key, block).map(Some),
    };

    Some(MemberVersion {
        file: team.block.name(),
        member: key.address.to_string(),
        provider: sanitize(name),
        version,
        unchecked: current
            .as_ref()
            .err()
            .map(|reason| sanitize(&reason.to_string())),
        current: current.ok().flatten(),
    })
}

fn current_version(
    providers: &KeyProviders<'_>,
    answers: &CurrentVersions,
    key: &ProviderKey,
    block: &Address,
) -> Result<String, Unchecked> {
    let provider = silent_provider(providers, block)?;
    // Another key's version would say nothing about the entry.
    let services = describe_services(providers, block)?;
    if !services
        .iter()
        .all(|service| key.services.contains(service))
    {
        return Err(Unchecked::Changed);
    }
    answers.get(provider)
}
