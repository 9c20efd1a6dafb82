//! Creates a key file, adds members and rotates the secret.

use std::collections::BTreeSet;
use std::mem;
use std::slice;

use keyhost_config::reference::Address;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;

use super::TeamKey;
use super::changes::{self, Outcome};
use super::draft::Draft;
use super::new_member::{Candidate, NewMember, refuse_shared_names};
use crate::error::Result;
use crate::keys::key_provider::{costs, selection};
use crate::keys::state::drift::changed_context;
use crate::keys::team::contents::Contents;
use crate::keys::team::error::refused;
use crate::keys::team::member::{Holder, Member, NamedKey};
use crate::keys::team::{recovery, replaced};

impl TeamKey<'_> {
    /// Creates the file. The keys of the `recovery` block become recovery keys too. An existing
    /// file is kept if it has the same keys, so that an interrupted setup can be repeated.
    ///
    /// # Errors
    /// If a member is unusable, this user could not unlock the file, or a file with other keys
    /// exists.
    pub fn create(&self, members: &[NewMember], recovery: &[NewMember]) -> Result<Outcome> {
        let lock = self.lock()?;

        let configured = recovery::block_keys(self.providers.config)?
            .into_iter()
            .map(|key| NewMember::of_key(key, "recovery"));
        let is_member = |key: &NewMember| members.iter().any(|member| member.id() == key.id());
        let mut recovery = recovery.to_vec();
        recovery.extend(configured.filter(|key| !is_member(key)));

        if lock.has_file() {
            let file = self.read(&lock)?;
            let requested = members.iter().chain(&recovery).map(NewMember::id);
            if file.contents.ids().collect::<BTreeSet<_>>() != requested.collect() {
                return Err(refused(message!(
                    "{} already exists",
                    file.name,
                    help = "change its members with `keyhost team add` and `keyhost team remove`"
                )));
            }
            return self.commit(&lock, &file.contents, &self.draft(&file)?);
        }

        refuse_shared_names(&Contents::default(), &[members, &recovery].concat())?;
        let mut draft = Draft::default();
        self.start_generation(&mut draft, Vec::new())?;
        self.add_members(&mut draft, members)?;
        self.add_recovery_keys(&mut draft.contents, &recovery)?;
        let outcome = self.commit(&lock, &Contents::default(), &draft)?;
        Ok(self.with_resolved_keys(outcome, members))
    }

    /// Adds members. Adding a provider again after its key or context has changed removes the old
    /// key, in a new generation, because that key still unlocks earlier versions of the file.
    ///
    /// # Errors
    /// If the file cannot be unlocked or written, a member is unusable, or a key that was removed
    /// earlier comes with others and without a name.
    pub fn add(&self, members: &[NewMember]) -> Result<Outcome> {
        let outcome = self.edit(|draft| {
            refuse_removed_keys(&draft.contents, members)?;
            refuse_shared_names(&draft.contents, members)?;
            self.add_members(draft, members)?;
            self.warn_about_costs(&draft.contents, members)
        })?;
        Ok(self.with_resolved_keys(outcome, members))
    }

    /// Adds recovery keys, and starts a generation if any is new. An outdated checkout then lacks
    /// the new secret and cannot read the re-encrypted states. If it could read them, it could
    /// write them back without the new recovery keys.
    ///
    /// # Errors
    /// As for [`TeamKey::add`] and [`TeamKey::rotate`].
    pub fn add_recovery(&self, keys: &[NewMember]) -> Result<Outcome> {
        self.edit(|draft| {
            refuse_removed_keys(&draft.contents, keys)?;
            refuse_shared_names(&draft.contents, keys)?;

            let count = draft.contents.recovery.len();
            self.add_recovery_keys(&mut draft.contents, keys)?;
            if draft.contents.recovery.len() != count {
                self.start_generation(draft, Vec::new())?;
            }
            Ok(())
        })
    }

    /// Starts a generation: creates a new secret, and encrypts it for the current members.
    ///
    /// # Errors
    /// If the file cannot be unlocked or written, or a member that is a key provider has changed or
    /// is unreachable.
    pub fn rotate(&self) -> Result<Outcome> {
        self.edit(|draft| self.start_generation(draft, Vec::new()))
    }

    fn edit(&self, change: impl FnOnce(&mut Draft) -> Result<()>) -> Result<Outcome> {
        let lock = self.lock()?;
        let file = self.read(&lock)?;
        let mut draft = self.draft(&file)?;
        change(&mut draft)?;
        self.commit(&lock, &file.contents, &draft)
    }

    fn add_members(&self, draft: &mut Draft, members: &[NewMember]) -> Result<()> {
        let contents = &mut draft.contents;
        let secret = &draft.secrets[draft.secrets.len() - 1];

        let mut unchanged: Vec<&Address> = Vec::new();
        let mut replaced = Vec::new();
        for new in members {
            let id = new.id();
            if let Some(key) = contents.recovery.iter().find(|key| key.id() == id) {
                return Err(has_other_role(key, "a recovery key"));
            }

            let existing = contents
                .members
                .iter()
                .position(|member| member.holder.id() == id);
            match (&new.candidate, existing) {
                (Candidate::Named(key), Some(existing)) => {
                    contents.members[existing].holder = Holder::Key(key.clone());
                }
                (_, Some(existing))
                    if self.is_current(&contents.members[existing], &draft.secrets) =>
                {
                    if let Candidate::Provider(address) = &new.candidate {
                        unchanged.push(address);
                    }
                }
                (Candidate::Key(key) | Candidate::Named(key), _) => {
                    contents
                        .members
                        .push(self.wrap_for_key(key.clone(), secret)?);
                }
                (Candidate::Provider(address), _) => {
                    self.refuse_team_member(address)?;
                    self.refuse_replaced_key(address, contents, &draft.secrets)?;
                    let member = Member::for_provider(self.providers, address, secret)?;
                    match existing {
                        Some(index) => {
                            replaced.push(mem::replace(&mut contents.members[index], member))
                        }
                        None => contents.members.push(member),
                    }
                }
            }
            self.check_limits(contents)?;
        }
        if replaced.is_empty() {
            for address in unchanged {
                self.warn_if_opaque(address);
            }
            return Ok(());
        }

        // A key leaves, not a person, so there is no access to other providers to revoke.
        let departure = self.departure(&replaced, contents, &|_| true)?;
        let removed = replaced
            .iter()
            .map(|member| member.holder.removal())
            .collect();
        departure.start_generation(draft, removed)?;
        self.warn_about_other_blocks(&replaced);
        Ok(())
    }

    /// Names the master keys that have gained access. An alias names another key in each account.
    fn with_resolved_keys(&self, mut outcome: Outcome, members: &[NewMember]) -> Outcome {
        if outcome.changes.is_empty() {
            return outcome;
        }

        for member in members {
            let Candidate::Provider(address) = &member.candidate else {
                continue;
            };
            for key in selection::resolved_keys(self.providers, address) {
                outcome
                    .changes
                    .push(format!("member {address} uses the key {key}"));
            }
        }
        outcome
    }

    /// An entry with other costs is not renewed, because that would mark its passphrase as replaced.
    fn warn_about_costs(&self, contents: &Contents, members: &[NewMember]) -> Result<()> {
        for key in contents.providers() {
            let address = &key.address;
            if members.iter().all(|new| new.id() != address.to_string()) {
                continue;
            }

            let differences = costs::differences(self.providers, address, &key.metadata)?;
            if !differences.is_empty() {
                self.providers.user.warn_once(&message!(
                    "the entry for {address} does not have the block's settings",
                    causes = differences,
                    help = "run `keyhost team rotate` to renew it"
                ));
            }
        }
        Ok(())
    }

    /// An opaque provider's master key can change while its block stays the same.
    fn warn_if_opaque(&self, address: &Address) {
        let opaque = self
            .providers
            .blocks
            .opaque_behind(slice::from_ref(address));
        if !opaque.is_empty() {
            self.providers.user.warn_once(&message!(
                "the entry for {address} was not renewed, because its block has not changed",
                help = "if the provider has a new master key, run `keyhost team rotate` before you disable the old one"
            ));
        }
    }

    /// Whether a member's entry has the configured key and context. An entry with another context
    /// still works, because it is decrypted with the stored one.
    fn is_current(&self, member: &Member, secrets: &[Secret]) -> bool {
        let Holder::Provider(key) = &member.holder else {
            return true;
        };

        let chain = self.providers.config.providers_behind(&key.address);
        let has_other_context = chain
            .iter()
            .any(|block| changed_context(self.providers, block, &key.metadata).is_some());
        !has_other_context && self.mismatch(member, secrets).is_none()
    }

    fn refuse_replaced_key(
        &self,
        address: &Address,
        contents: &Contents,
        secrets: &[Secret],
    ) -> Result<()> {
        match replaced::generation_of(self.providers, address, contents, secrets) {
            None => Ok(()),
            Some(number) => Err(refused(message!(
                "your passphrase or key for {address} was replaced in generation {number}",
                cause = "former members may know it",
                help = "get the current one from a member, or choose a new one and add that"
            ))),
        }
    }

    fn refuse_team_member(&self, address: &Address) -> Result<()> {
        match self.providers.blocks.team_behind(address) {
            None => Ok(()),
            Some(team) => Err(refused(message!(
                "{team} is a team key, so it cannot be a member of one",
                help = "add its members instead"
            ))),
        }
    }

    fn add_recovery_keys(&self, contents: &mut Contents, keys: &[NewMember]) -> Result<()> {
        for new in keys {
            let (Candidate::Key(key) | Candidate::Named(key)) = &new.candidate else {
                return Err(refused(message!(
                    "{} cannot be a recovery key",
                    new.id(),
                    help = "use an age or SSH public key"
                )));
            };
            if let Some(member) = contents
                .member_keys()
                .find(|member| member.id() == key.id())
            {
                return Err(has_other_role(member, "a member"));
            }

            match contents
                .recovery
                .iter_mut()
                .find(|listed| listed.id() == key.id())
            {
                None => contents.recovery.push(key.clone()),
                Some(existing) if matches!(new.candidate, Candidate::Named(_)) => {
                    *existing = key.clone()
                }
                Some(_) => {}
            }
            self.check_limits(contents)?;
        }
        Ok(())
    }
}

/// Refuses a key that was removed earlier, unless it is added alone or the user has named its owner.
/// Among other keys, it may be left over in an outdated list or directory.
fn refuse_removed_keys(contents: &Contents, new: &[NewMember]) -> Result<()> {
    if new.iter().all(|member| member.id() == new[0].id()) {
        return Ok(());
    }

    let listed: BTreeSet<_> = contents.ids().collect();
    let causes: Vec<_> = new
        .iter()
        .filter_map(|member| match &member.candidate {
            Candidate::Key(key) if !listed.contains(&key.id()) => {
                let number = changes::last_removal(contents, &key.id())?;
                Some(format!("{key} was removed in generation {number}"))
            }
            _ => None,
        })
        .collect();
    if causes.is_empty() {
        return Ok(());
    }

    Err(refused(message!(
        "cannot add a removed key together with other keys",
        causes = causes,
        help = "leave it out; to give it access again, add it in a command of its own"
    )))
}

fn has_other_role(key: &NamedKey, role: &str) -> crate::Error {
    refused(message!(
        "{key} is already {role}",
        help = "use another key"
    ))
}
