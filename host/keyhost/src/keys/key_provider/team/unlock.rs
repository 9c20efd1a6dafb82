//! Unlocks a team key file: tries its members, cheapest first, until this user can decrypt one
//! member's copy of the secret.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use keyhost_native::Error::Metadata;
use keyhost_secrets::secret::Secret;

use super::TeamBlock;
use super::contents::{Holder, Member, ProviderKey};
use super::error::TeamError;
use super::file::KeyFile;
use super::keys::PrivateKeys;
use super::metadata::Id;
use super::secrets::Secrets;
use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::cache::lock;
use crate::keys::key_provider::resolve::ProviderBlocks;

/// The team secrets that one user has unlocked. Clones share them. The mutex is held during an
/// unlock, so that concurrent requests cause one prompt.
#[derive(Clone, Default)]
pub struct Unlocked(Arc<Mutex<Attempts>>);

#[derive(Default)]
struct Attempts {
    secrets: BTreeMap<Id, Secret>,
    /// Failed unlocks by generation, configuration directory and block address. A failure applies
    /// only to its block, because another block may have other credentials.
    failures: BTreeMap<(Id, PathBuf, String), TeamError>,
}

impl Unlocked {
    /// Forgets the failed unlocks, so that the next request tries again and may prompt.
    pub(crate) fn forget_failures(&self) {
        lock(&self.0).failures.clear();
    }
}

/// The cost of unlocking through a member, cheapest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effort {
    /// Needs neither a prompt nor a network request.
    Silent,
    /// May prompt, but sends no network request.
    Prompt,
    /// May prompt and send network requests.
    Any,
}

impl Effort {
    fn of(blocks: &ProviderBlocks<'_>, key: &ProviderKey) -> Self {
        let chain = blocks.config.providers_behind(&key.address);
        if !chain.iter().all(|address| blocks.is_offline(address)) {
            Self::Any
        } else if chain.iter().any(|it| blocks.config.runs_command(it)) {
            Self::Prompt
        } else {
            Self::Silent
        }
    }
}

impl TeamBlock {
    /// Authenticates a key file and returns its secrets. The secret of the current generation is
    /// cached, so it is decrypted only once.
    pub(crate) fn unlock(
        &self,
        providers: &KeyProviders<'_>,
        file: &KeyFile,
        max_effort: Effort,
    ) -> Result<Secrets> {
        let id = file.contents.current().reference.id;
        let mut attempts = lock(&providers.teams.unlocked.0);
        if let Some(secret) = attempts.secrets.get(&id) {
            return file.open(secret);
        }
        let directory = providers.config.directory().to_owned();
        let attempt = (id, directory, self.address.to_string());
        if let Some(error) = attempts.failures.get(&attempt) {
            return Err(error.clone().into());
        }
        let members: Vec<_> = file.contents.members.iter().collect();
        let secret = self.try_members(providers, &file.name, &members, max_effort);
        let secret = secret.inspect_err(|error| {
            if max_effort == Effort::Any {
                attempts.failures.insert(attempt, error.clone());
            }
        })?;
        let secrets = file.open(&secret)?;
        attempts.secrets.insert(id, secret);
        lock(&providers.teams.self_unlocked).insert(id);
        Ok(secrets)
    }

    /// Fails if this configuration declares a provider member, but can use the key file only
    /// because another configuration has unlocked it. Its provider then has another key than the
    /// member, so its own environment could not read what it writes.
    pub(super) fn require_own_access(
        &self,
        providers: &KeyProviders<'_>,
        file: &KeyFile,
    ) -> Result<()> {
        let is_declared = |key: &ProviderKey| {
            (providers.config.addresses(key.address.plugin())).any(|it| *it == key.address)
        };
        let id = file.contents.current().reference.id;
        let _one_prompt = lock(&providers.teams.unlocked.0);
        let mut self_unlocked = lock(&providers.teams.self_unlocked);
        if file.contents.providers().any(is_declared) && !self_unlocked.contains(&id) {
            let members: Vec<_> = file.contents.members.iter().collect();
            file.open(&self.try_members(providers, &file.name, &members, Effort::Any)?)?;
            self_unlocked.insert(id);
        }
        Ok(())
    }

    /// Decrypts one member's copy of the current secret. The caller must still authenticate the
    /// file with it.
    pub(crate) fn try_members(
        &self,
        providers: &KeyProviders<'_>,
        file: &str,
        members: &[&Member],
        max_effort: Effort,
    ) -> std::result::Result<Secret, TeamError> {
        let (files, prompter) = (age_files(members), providers.user.prompter());
        let mut reasons = Vec::new();
        let efforts = [Effort::Silent, Effort::Prompt, Effort::Any].into_iter();
        for effort in efforts.filter(|effort| *effort <= max_effort) {
            if effort < Effort::Any && !files.is_empty() {
                let may_prompt = effort == Effort::Prompt;
                match private_keys(self).unwrap_secret(&files, may_prompt, &prompter) {
                    Ok(secret) => return Ok(secret),
                    Err(Metadata(_)) => return Err(TeamError::Modified(file.to_owned())),
                    Err(error) if may_prompt => reasons.insert(0, error.to_string()),
                    Err(_) => {}
                }
            }
            for member in members {
                if let Holder::Provider(key) = &member.holder
                    && Effort::of(&providers.blocks, key) == effort
                {
                    match key.unwrap_secret(providers, &member.secret) {
                        Ok(secret) => return Ok(secret),
                        Err(error) => reasons.push(with_address(key, error.to_string())),
                    }
                }
            }
        }
        let file = file.to_owned();
        Err(TeamError::Locked { file, reasons })
    }
}

/// Whether this user has the private key of one of the members. Never prompts.
pub(crate) fn has_private_key(block: &TeamBlock, members: &[&Member]) -> bool {
    private_keys(block).fit(&age_files(members))
}

fn private_keys(block: &TeamBlock) -> PrivateKeys {
    PrivateKeys::of_user(block.identity.clone(), block.identity_file.clone())
}

fn age_files<'a>(members: &[&'a Member]) -> Vec<&'a [u8]> {
    let keys = (members.iter()).filter(|member| matches!(member.holder, Holder::Key(_)));
    keys.map(|member| &member.secret[..]).collect()
}

fn with_address(key: &ProviderKey, reason: String) -> String {
    match reason.starts_with(&key.address.to_string()) {
        true => reason,
        false => format!("{}: {reason}", key.address),
    }
}
