//! Creates a key file, and adds and removes members.

use std::collections::BTreeSet;

use keyhost_config::reference::Address;
use keyhost_secrets::shown_text;

use super::TeamKey;
use super::changes::Outcome;
use super::draft::{Draft, wrap_for_key};
use super::new_member::{Candidate, NewMember};
use crate::error::Result;
use crate::key_provider::team::contents::{Contents, Holder, Member, NamedKey, Removal};
use crate::key_provider::team::error::{TeamError, refused};
use crate::key_provider::team::unlock::Effort;

/// Asks whether the people who leave have lost access to these provider members.
pub type Confirm<'a> = &'a dyn Fn(&[String]) -> bool;

impl TeamKey<'_> {
    /// Creates the file, with the keys of the `recovery` block as further recovery keys. An existing
    /// file is kept if it has the same keys, so that an interrupted setup can be repeated.
    ///
    /// # Errors
    /// If a member is unusable, this user could not unlock the file, or another file exists.
    pub fn create(&self, members: &[NewMember], recovery: &[NewMember]) -> Result<Outcome> {
        let lock = self.lock()?;
        let configured = self.providers.recovery_block()?.into_iter();
        let configured = configured.map(|key| NewMember::of_key(key, "recovery"));
        let is_member = |key: &NewMember| members.iter().any(|it| it.id() == key.id());
        let mut recovery = recovery.to_vec();
        recovery.extend(configured.filter(|key| !is_member(key)));
        if lock.has_file() {
            let file = self.read(&lock)?;
            let wanted = members.iter().chain(&recovery).map(NewMember::id);
            if file.contents.ids().collect::<BTreeSet<_>>() != wanted.collect() {
                return Err(refused(format!(
                    "{} already exists\nhelp: change its members with `keyhost team add` and `keyhost team remove`",
                    file.name
                )));
            }
            return self.commit(&lock, &file.contents, &self.draft(&file)?);
        }
        let mut draft = Draft::default();
        self.start_generation(&mut draft, Vec::new())?;
        self.add_members(&mut draft, members)?;
        self.add_recovery_keys(&mut draft.contents, &recovery)?;
        self.commit(&lock, &Contents::default(), &draft)
    }

    /// Adds members, and encrypts the secret again for providers that already are.
    ///
    /// # Errors
    /// If the file cannot be unlocked or written, or a member is unusable.
    pub fn add(&self, members: &[NewMember]) -> Result<Outcome> {
        self.edit(|draft| self.add_members(draft, members))
    }

    /// Adds recovery keys. That starts a generation, so that an old checkout cannot drop them.
    ///
    /// # Errors
    /// As for [`TeamKey::add`] and [`TeamKey::rotate`].
    pub fn add_recovery(&self, keys: &[NewMember]) -> Result<Outcome> {
        self.edit(|draft| {
            let count = draft.contents.recovery.len();
            self.add_recovery_keys(&mut draft.contents, keys)?;
            match draft.contents.recovery.len() == count {
                true => Ok(()),
                false => self.start_generation(draft, Vec::new()),
            }
        })
    }

    /// Starts a generation.
    ///
    /// # Errors
    /// If the file cannot be unlocked or written, or a provider member is changed or unreachable.
    pub fn rotate(&self) -> Result<Outcome> {
        self.edit(|draft| self.start_generation(draft, Vec::new()))
    }

    /// Removes members and recovery keys by name, fingerprint or address, and starts a generation.
    ///
    /// # Errors
    /// As for [`TeamKey::rotate`], and if a name is unknown, this user is among the removed, or
    /// `confirm` declines.
    pub fn remove(&self, names: &[String], confirm: Confirm<'_>) -> Result<Outcome> {
        let lock = self.lock()?;
        let file = self.read(&lock)?;
        let removed = select(&file.contents, names, &file.name)?;
        let is_removed = |id: String| removed.iter().any(|it| it.id == id);
        let members = file.contents.members.iter();
        let (leaving, staying): (Vec<_>, Vec<_>) =
            members.partition(|member| is_removed(member.holder.id()));
        self.check_departure(&leaving, &staying, confirm)?;
        // A member that leaves may be unreachable, and must not be how this user gets in.
        let secret = (self.providers).try_members(&self.block, &file.name, &staying, Effort::Any);
        let secret = secret.map_err(|error| match error {
            TeamError::Locked { reasons, .. } => refused(format!(
                "cannot unlock {} as a member that stays\n  {}\nhelp: {ASK_ANOTHER}",
                file.name,
                reasons.join("\n  ")
            )),
            error => error.into(),
        })?;
        let mut draft = Draft {
            secrets: file.open(&secret)?,
            contents: Contents {
                members: staying.into_iter().cloned().collect(),
                ..file.contents.clone()
            },
        };
        draft.contents.recovery.retain(|key| !is_removed(key.id()));
        self.check_recovery_block(&removed)?;
        self.start_generation(&mut draft, removed)?;
        self.commit(&lock, &file.contents, &draft)
    }

    /// Those who leave must not learn the next secret, by making it or through a shared member.
    pub(super) fn check_departure(
        &self,
        leaving: &[&Member],
        staying: &[&Member],
        confirm: Confirm<'_>,
    ) -> Result<()> {
        if staying.is_empty() {
            return Err(refused(
                "no member would be left\nhelp: add another member first",
            ));
        }
        if self.providers.has_private_key(&self.block, leaving) {
            return Err(refused(format!(
                "you cannot remove your own key, because you would learn the new secret\nhelp: {ASK_ANOTHER}\n\
                 help: to replace your key, add the new one, and set KEYHOST_AGE_IDENTITY_FILE to it"
            )));
        }
        let shared = (staying.iter()).filter(|it| matches!(it.holder, Holder::Provider(_)));
        let shared: Vec<_> = shared.map(|member| member.holder.id()).collect();
        if leaving.is_empty() || shared.is_empty() || confirm(&shared) {
            return Ok(());
        }
        Err(refused(format!(
            "anyone with access to {} would learn the new secret\n\
             help: revoke that access for those who leave, then confirm it at the prompt or with --revoked",
            shared.join(" or ")
        )))
    }

    /// Every write would fail afterwards.
    fn check_recovery_block(&self, removed: &[Removal]) -> Result<()> {
        for key in self.providers.recovery_block()? {
            let id = NewMember::of_key(key, "").id();
            if let Some(removal) = removed.iter().find(|it| it.id == id) {
                return Err(refused(format!(
                    "the `recovery` block still lists {}\nhelp: remove the key there first",
                    removal.name
                )));
            }
        }
        Ok(())
    }

    fn edit(&self, change: impl FnOnce(&mut Draft) -> Result<()>) -> Result<Outcome> {
        let lock = self.lock()?;
        let file = self.read(&lock)?;
        let mut draft = self.draft(&file)?;
        change(&mut draft)?;
        self.commit(&lock, &file.contents, &draft)
    }

    fn add_members(&self, draft: &mut Draft, members: &[NewMember]) -> Result<()> {
        let (contents, secret) = (&mut draft.contents, &draft.secrets[draft.secrets.len() - 1]);
        for new in members {
            let id = new.id();
            if let Some(key) = contents.recovery.iter().find(|key| key.id() == id) {
                return Err(has_other_role(key, "a recovery key"));
            }
            let known = contents.members.iter().position(|it| it.holder.id() == id);
            match (&new.0, known) {
                (Candidate::Key(_), Some(_)) => {}
                (Candidate::Key(key), None) => {
                    contents.members.push(wrap_for_key(key.clone(), secret)?);
                }
                (Candidate::Provider(address), _) => {
                    self.refuse_team_member(address)?;
                    let member = self.providers.wrap_for_provider(address, secret)?;
                    match known {
                        Some(position) => contents.members[position] = member,
                        None => contents.members.push(member),
                    }
                }
            }
            self.check_limits(contents)?;
        }
        Ok(())
    }

    fn refuse_team_member(&self, address: &Address) -> Result<()> {
        match self.providers.team_behind(address) {
            None => Ok(()),
            Some(team) => Err(refused(format!(
                "{team} is a team key, so it cannot be a member of one\nhelp: add its members instead"
            ))),
        }
    }

    fn add_recovery_keys(&self, contents: &mut Contents, keys: &[NewMember]) -> Result<()> {
        for new in keys {
            let Candidate::Key(key) = &new.0 else {
                return Err(refused(format!(
                    "{} cannot be a recovery key\nhelp: use an age or SSH public key",
                    new.id()
                )));
            };
            if let Some(member) = contents.member_keys().find(|it| it.id() == key.id()) {
                return Err(has_other_role(member, "a member"));
            }
            if contents.recovery.iter().all(|it| it.id() != key.id()) {
                contents.recovery.push(key.clone());
            }
            self.check_limits(contents)?;
        }
        Ok(())
    }
}

const ASK_ANOTHER: &str = "have a member who stays run this command";

fn has_other_role(key: &NamedKey, role: &str) -> crate::Error {
    refused(format!("{key} is already {role}\nhelp: use another key"))
}

/// The members and recovery keys that the names stand for.
fn select(contents: &Contents, names: &[String], file: &str) -> Result<Vec<Removal>> {
    let members = contents.members.iter().map(|it| it.holder.clone());
    let holders = members.chain(contents.recovery.iter().cloned().map(Holder::Key));
    let mut all: Vec<_> = holders
        .map(|holder| Removal {
            id: holder.id(),
            name: holder.name(),
        })
        .collect();
    let is_named = |it: &Removal, name: &String| it.id == *name || it.name == *name;
    if let Some(name) = (names.iter()).find(|name| !all.iter().any(|it| is_named(it, name))) {
        return Err(refused(format!(
            "{file} has no member or recovery key {}\nhelp: `keyhost team list` shows the names and fingerprints",
            shown_text::path(name.as_ref())
        )));
    }
    all.retain(|it| names.iter().any(|name| is_named(it, name)));
    Ok(all)
}
