//! Finds the team members whom retiring an old version of a KMS key would lock out.
//!
//! A member of a team key can be a key provider. Its *entry* in the key file holds the team's
//! secret, encrypted under the KMS key's version of that time. `rekey` does not rewrite the key
//! file, so the entry needs that version until the next generation of the team key.
//!
//! So `status` compares each entry's version with the current one, or says why it could not. This
//! never prompts, and needs no credentials, because a user who unlocks with a private key needs no
//! access to a KMS.

use keyhost_config::reference::Address;
use keyhost_providers::NO_SERVICE;
use keyhost_providers::Providers;
use keyhost_providers::class::Class;
use keyhost_providers::key_version::{
    CurrentVersions, KeyVersion, Unchecked, VersionChange, silent_provider,
};
use keyhost_secrets::shown_text::sanitize;
use keyhost_secrets::threads;
use serde::Serialize;

use super::Team;
use super::member::{ProviderKey, describe_service, describe_services};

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
    /// Whether the block names another version, key or address, or is opaque and has changed. The
    /// advice is then `team add`, because `team rotate` would refuse the block.
    #[serde(skip)]
    pub has_changed_block: bool,
    /// Whether the KMS did not tell a user who has credentials, as when it is sealed or the login has
    /// expired. That fails a check, whereas absent credentials or permissions do not.
    #[serde(skip)]
    pub has_failed: bool,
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
        let source = if self.has_changed_block {
            "the block names"
        } else {
            "the KMS now encrypts with"
        };
        Some(format!(
            "the entry for {subject} needs key version {version}, but {source} version {current}"
        ))
    }
}

/// Lists the KMS keys that the members' entries need, and asks each for its current version.
pub fn member_versions(
    team: &Team,
    providers: &Providers<'_>,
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

/// Checks one block in the chain of the member `key`: the one whose metadata is stored as `name`.
/// Returns `None` if that block uses no key service.
fn member_version(
    team: &Team,
    providers: &Providers<'_>,
    answers: &CurrentVersions,
    key: &ProviderKey,
    name: &str,
) -> Option<MemberVersion> {
    let chain = providers.config().providers_behind(&key.address);
    // This configuration may lack the block, or be unable to load its component.
    let block = providers.blocks().owner(name, &chain);
    let class = block.and_then(|block| providers.blocks().class(block));
    let stored = KeyVersion::of(&key.metadata[name], class);

    let has_service = match class {
        // These components derive their keys locally.
        Some(Class::Recipe | Class::Revealing) => false,
        Some(Class::Kms | Class::Network | Class::Program) => true,
        // This class has both `openbao` and `age`, so the metadata decides.
        Some(Class::Native) => stored != KeyVersion::Absent,
        None => stored != KeyVersion::Absent || records_service(key, name),
    };
    if !has_service {
        return None;
    }

    // Some KMS blocks name the version to encrypt with. If that is not the entry's, the block was
    // edited, and no request is needed.
    let edited_version = block
        .filter(|block| !has_sourced_settings(providers, block))
        .and_then(|block| VersionChange::of(providers, block, &key.metadata[name]))
        .map(|change| change.configured);

    let version = stored.recorded();
    let current = if let Some(edited) = edited_version {
        Ok(Some(edited.to_string()))
    } else if let Some(block) = block
        && class.is_some_and(Class::is_opaque)
    {
        Err(opaque_reason(providers, key, block))
    } else {
        match (&version, block) {
            // AWS rotates transparently, so there is no version to retire.
            (None, Some(block)) if block.kind() == "aws_kms" => Ok(None),
            (None, _) => Err(Unchecked::Unrecorded),
            (Some(_), None) => Err(Unchecked::Undeclared),
            (Some(_), Some(block)) => current_version(providers, answers, key, block).map(Some),
        }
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
        has_changed_block: edited_version.is_some()
            || matches!(current, Err(Unchecked::Changed | Unchecked::OpaqueChanged)),
        has_failed: matches!(current, Err(Unchecked::Failed(_))),
        current: current.ok().flatten(),
    })
}

/// Whether the key file shows that the block at `address` uses a key service. This serves if the
/// block or its component is missing here.
fn records_service(key: &ProviderKey, address: &str) -> bool {
    // An `age` block records its recipients' fingerprints in place of a service.
    if address.starts_with("key_provider.age.") {
        return false;
    }

    // Each line is a block's address, a space, and a description of its service.
    key.services
        .iter()
        .filter_map(|line| line.split_once(' '))
        .any(|(block, service)| block == address && service != NO_SERVICE)
}

/// Whether a setting that is not secret comes from a file or from a command, which may prompt.
/// Such a block must not be evaluated just to see whether it was edited.
fn has_sourced_settings(providers: &Providers<'_>, block: &Address) -> bool {
    let has_source = |name: &str| providers.config().variable_source(name).is_some();
    providers
        .blocks()
        .visible_variables(block)
        .into_iter()
        .any(has_source)
}

/// Why the entry of an *opaque* block is not checked. That is an `external` program or a network
/// component, whose master key keyhost cannot identify. It can only tell whether the block has
/// changed since the entry was written. This reads no secret, and runs no command.
fn opaque_reason(providers: &Providers<'_>, key: &ProviderKey, block: &Address) -> Unchecked {
    let blocks = providers.blocks();
    if has_sourced_settings(providers, block) {
        return Unchecked::Opaque;
    }

    let services = match blocks.class(block) {
        // `describe_services` would evaluate a component's secret attributes too.
        Some(Class::Network) => blocks
            .component_service(block)
            .map(|service| vec![describe_service(block, &service)]),
        _ => describe_services(providers, block),
    };
    match services {
        Ok(services) if !key.has_services(&services) => Unchecked::OpaqueChanged,
        _ => Unchecked::Opaque,
    }
}

/// Asks the block's KMS which version it encrypts with, unless that could prompt.
fn current_version(
    providers: &Providers<'_>,
    answers: &CurrentVersions,
    key: &ProviderKey,
    block: &Address,
) -> Result<String, Unchecked> {
    let provider = silent_provider(providers, block)?;
    // Another key's version would say nothing about the entry.
    if !key.has_services(&describe_services(providers, block)?) {
        return Err(Unchecked::Changed);
    }
    answers.get(provider)
}
