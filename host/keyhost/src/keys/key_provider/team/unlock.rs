//! Unlocks a team key file: tries its members, cheapest first, until this user can decrypt one
//! member's copy of the secret.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use keyhost_config::reference::Address;
use keyhost_native::Error::Metadata;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::secret::Secret;

use super::contents::{Holder, Member, ProviderKey};
use super::error::TeamError;
use super::file::KeyFile;
use super::keys::PrivateKeys;
use super::metadata::Id;
use super::secrets::Secrets;
use super::{TeamBlock, Teams};
use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::cache::lock;
use crate::keys::key_provider::resolve::ProviderBlocks;

/// The team secrets that one user has unlocked. Clones share them. The mutex is held during an
/// unlock, so that concurrent requests cause one prompt.
#[derive(Clone, Default)]
pub struct Unlocked(Arc<Mutex<BTreeMap<Id, Secret>>>);

/// The unlocks that one configuration has tried with its own credentials. Another configuration, or
/// the same one in another workspace, may have other credentials.
#[derive(Default)]
pub(super) struct Attempts {
    succeeded: BTreeSet<Id>,
    failed: BTreeMap<(Id, Address), TeamError>,
}

impl Teams {
    /// Forgets the failed unlocks, so that the next request tries again and may prompt.
    pub(crate) fn forget_failures(&self) {
        lock(&self.attempts).failed.clear();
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
        let mut unlocked = lock(&providers.teams.unlocked.0);
        if let Some(secret) = unlocked.get(&id) {
            return file.open(secret);
        }
        let (secret, secrets) = self.attempt(providers, file, max_effort)?;
        unlocked.insert(id, secret);
        Ok(secrets)
    }

    /// Unlocks the file with this configuration's credentials, unless they have failed before.
    /// Returns the current secret, and all secrets.
    fn attempt(
        &self,
        providers: &KeyProviders<'_>,
        file: &KeyFile,
        max_effort: Effort,
    ) -> Result<(Secret, Secrets)> {
        let (id, attempts) = (
            file.contents.current().reference.id,
            &providers.teams.attempts,
        );
        let attempt = (id, self.address.clone());
        if let Some(error) = lock(attempts).failed.get(&attempt) {
            return Err(error.clone().into());
        }
        let members: Vec<_> = file.contents.members.iter().collect();
        let secret = self.try_members(providers, &file.name, &members, max_effort);
        let secret = secret.inspect_err(|error| {
            if max_effort == Effort::Any {
                lock(attempts).failed.insert(attempt, error.clone());
            }
        })?;
        let secrets = file.open(&secret)?;
        lock(attempts).succeeded.insert(id);
        Ok((secret, secrets))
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
        let has_succeeded = lock(&providers.teams.attempts).succeeded.contains(&id);
        if !has_succeeded && file.contents.providers().any(is_declared) {
            self.attempt(providers, file, Effort::Any)?;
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
        let mut causes = Vec::new();
        let efforts = [Effort::Silent, Effort::Prompt, Effort::Any].into_iter();
        for effort in efforts.filter(|effort| *effort <= max_effort) {
            if effort < Effort::Any && !files.is_empty() {
                let may_prompt = effort == Effort::Prompt;
                match private_keys(self).unwrap_secret(&files, may_prompt, &prompter) {
                    Ok(secret) => return Ok(secret),
                    Err(Metadata(_)) => return Err(TeamError::Modified(file.to_owned())),
                    Err(error) if may_prompt => causes.insert(0, error.explain()),
                    Err(_) => {}
                }
            }
            for member in members {
                if let Holder::Provider(key) = &member.holder
                    && Effort::of(&providers.blocks, key) == effort
                {
                    match key.unwrap_secret(providers, &member.secret) {
                        Ok(secret) => return Ok(secret),
                        Err(error) => causes.push(with_address(key, error.explain())),
                    }
                }
            }
        }
        let file = file.to_owned();
        let is_member = max_effort > Effort::Silent && private_keys(self).belong_to_member(&files);
        Err(TeamError::Locked {
            file,
            reasons: causes.iter().map(Message::to_string).collect(),
            is_member,
            causes,
        })
    }
}

/// Whether this user has the private key of one of the members. May prompt, and fails if that
/// cannot be determined.
pub(crate) fn has_private_key(
    block: &TeamBlock,
    providers: &KeyProviders<'_>,
    members: &[Member],
) -> keyhost_native::Result<bool> {
    let files = age_files(&Vec::from_iter(members));
    Ok(!files.is_empty() && private_keys(block).any_fits(&files, &providers.user.prompter())?)
}

fn private_keys(block: &TeamBlock) -> PrivateKeys {
    PrivateKeys::of_user(block.identity.clone(), block.identity_file.clone())
}

fn age_files<'a>(members: &[&'a Member]) -> Vec<&'a [u8]> {
    let keys = (members.iter()).filter(|member| matches!(member.holder, Holder::Key(_)));
    keys.map(|member| &member.secret[..]).collect()
}

fn with_address(key: &ProviderKey, cause: Message) -> Message {
    match cause.summary().starts_with(&key.address.to_string()) {
        true => cause,
        false => message!("{}: ", key.address, then = cause),
    }
}
