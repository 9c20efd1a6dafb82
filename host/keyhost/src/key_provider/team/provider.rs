//! Data keys from a team key.

use std::sync::Arc;

use keyhost_config::reference::Address;
use keyhost_secrets::secret::Secret;

use super::Team;
use super::error::TeamError;
use super::keys::Key;
use super::metadata::Entry;
use crate::error::{Error, Result};
use crate::key_provider::KeyProviders;
use crate::key_provider::chain::Chain;
use crate::key_provider::graph::{Input, DerivationGraph};
use crate::key_provider::metadata::{self, StoredMetadata};
use crate::key_provider::output::Output;
use crate::key_provider::provider::{ProvidedKey, Provider, Request, Response, Trust};

pub(in crate::key_provider) struct TeamProvider<'a> {
    providers: &'a KeyProviders<'a>,
    team: Arc<Team>,
    metadata_key: &'a str,
}

impl<'a> TeamProvider<'a> {
    pub(in crate::key_provider) fn new(
        providers: &'a KeyProviders<'a>,
        address: &Address,
    ) -> Result<Self> {
        Ok(Self {
            providers,
            team: providers.team(address)?,
            metadata_key: providers.config.metadata_key(address)?,
        })
    }

    /// The stored entry and the index of its generation. Fails if that generation may not decrypt.
    fn entry(&self, stored: &StoredMetadata) -> Result<(Entry, usize)> {
        let text = metadata::require(self.metadata_key, stored).map_err(|cause| {
            let address = self.team.block.address.clone();
            Error::Metadata { address, cause }
        })?;
        let (entry, contents) = (Entry::parse(text)?, &self.team.file.contents);
        let (number, current) = (entry.reference.number, contents.current().reference.number);
        let file = self.team.block.name();
        let error = match contents.position(&entry.reference) {
            Some(it) if !contents.generations[it].is_retired || self.providers.allows_retired => {
                return Ok((entry, it));
            }
            Some(_) => TeamError::Retired(number),
            None if number > current => TeamError::NewerGeneration {
                file,
                number,
                current,
            },
            None => TeamError::UnknownGeneration { file, number },
        };
        Err(error.into())
    }

    fn secret(&self, position: usize) -> Result<Secret> {
        Ok(self.team.secrets(self.providers)?[position].clone())
    }

    fn response(&self, key: Secret, metadata: Option<String>) -> Response {
        let (contents, file) = (&self.team.file.contents, self.team.block.name());
        let description = match contents.members.len() {
            1 => format!("a key derived from {file}, which has 1 member"),
            count => format!("a key derived from {file}, which has {count} members"),
        };
        Response {
            key: ProvidedKey::Bytes { key, description },
            metadata,
        }
    }
}

impl Provider for TeamProvider<'_> {
    fn provide(&self, request: Request<'_>, _: &[Input], _: &DerivationGraph) -> Result<Response> {
        let Request::Stored(stored) = request else {
            self.providers.check_recovery_block(&self.team)?;
            let contents = &self.team.file.contents;
            let secret = self.secret(contents.generations.len() - 1)?;
            let entry = Entry::generate(contents.current().reference)?;
            let metadata = entry.serialize(&secret, None)?;
            return Ok(self.response(entry.data_key(&secret)?, Some(metadata)));
        };
        let (entry, position) = self.entry(stored)?;
        let secret = self.secret(position)?;
        entry.verify(&secret, stored)?;
        let metadata = stored.get(self.metadata_key).cloned();
        Ok(self.response(entry.data_key(&secret)?, metadata))
    }

    /// Uses a placeholder key, so that nothing is unlocked.
    fn explain(&self, _: Request<'_>, _: &[Input], _: &DerivationGraph) -> Result<Response> {
        Ok(self.response(Secret::new(vec![0; 32]), None))
    }

    fn trust(&self) -> Trust {
        Trust::DecryptionKeys
    }

    fn service(&self) -> String {
        self.team.block.name()
    }

    fn reads_recovery_entry(&self) -> bool {
        true
    }
}

impl KeyProviders<'_> {
    /// Refuses the metadata of a plan unless it has the current generation. A former member could
    /// forge any other, and a plan is easy to create again.
    ///
    /// # Errors
    /// [`TeamError`] for such metadata.
    #[doc(hidden)]
    pub fn check_plan(&self, address: &Address, stored: &StoredMetadata) -> Result<()> {
        let is_explicit = self.allows_retired || self.has_recovery_identity();
        let Some(team) = self.team_behind(address).filter(|_| !is_explicit) else {
            return Ok(());
        };
        let provider = TeamProvider::new(self, &team)?;
        let reference = provider.entry(stored)?.0.reference;
        match reference == provider.team.file.contents.current().reference {
            true => Ok(()),
            false => Err(TeamError::OldPlan(reference.number).into()),
        }
    }

    /// Refuses a key in the `recovery` block that the file does not list, so that an old checkout
    /// cannot add a reader.
    pub(crate) fn check_recovery_block(&self, team: &Team) -> Result<()> {
        let contents = &team.file.contents;
        let is_listed = |key: &Key| {
            let mut listed = contents.member_keys().chain(&contents.recovery);
            listed.any(|other| other.0.encoded() == key.encoded())
        };
        let keys = self.recovery_block()?;
        let Some(key) = keys.iter().find(|key| !is_listed(key)) else {
            return Ok(());
        };
        let (file, key) = (team.block.name(), key.description().to_string());
        Err(TeamError::RecoveryBlock { file, key }.into())
    }

    /// The keys of the configuration's `recovery` block.
    pub(crate) fn recovery_block(&self) -> Result<Vec<Key>> {
        let Some(block) = self.config.recovery()? else {
            return Ok(Vec::new());
        };
        Key::of_block(&block.recipients, block.recipients_file.as_deref())
            .map_err(crate::recovery::invalid)
    }

    /// Adds the recovery entry to a new key's metadata. With a team key, the file lists its
    /// recipients, and the team's entry authenticates it.
    pub(in crate::key_provider) fn add_recovery_entry(
        &self,
        chain: &Chain<'_>,
        output: &mut Output,
    ) -> Result<()> {
        let mut teams = chain.nodes().filter(|node| self.is_team(&node.address));
        let Some(node) = teams.next() else {
            return crate::recovery::wrap(self.config, output);
        };
        if let Some(other) = teams.next() {
            let message = format!(
                "a key cannot come from both this block and {}",
                node.address
            );
            return Err((self.config.attribute_error(&other.address, "", message)).into());
        }
        let provider = TeamProvider::new(self, &node.address)?;
        // If the key also needs another secret, an entry for the members would let them bypass it.
        let include_members = chain.nodes().filter(|node| node.adds_secret()).count() == 1;
        let (contents, key) = (&provider.team.file.contents, &output.keys.encryption_key);
        let Some(recovery) = contents.recovery_entry(key, include_members)? else {
            return Ok(());
        };
        let (entry, position) = provider.entry(&output.metadata)?;
        let text = entry.serialize(&provider.secret(position)?, Some(&recovery))?;
        output.metadata.insert(node.metadata_key.clone(), text);
        crate::recovery::insert(output, recovery)
    }
}
