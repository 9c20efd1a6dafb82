//! Removes members, so that they do not learn the next secret.

use keyhost_secrets::message::message;
use keyhost_secrets::shown_text;

use super::TeamKey;
use super::changes::Outcome;
use super::draft::Draft;
use super::new_member::NewMember;
use crate::error::Result;
use crate::keys::key_provider::team::contents::{Contents, Holder, Member, Removal};
use crate::keys::key_provider::team::error::{TeamError, refused};
use crate::keys::key_provider::team::recovery;
use crate::keys::key_provider::team::unlock::{Effort, has_private_key};

const ASK_ANOTHER: &str = "have a member who stays run this command";

/// Asks the user whether the departing members have lost access to the key providers that remain
/// members. The argument has the addresses of those providers.
pub type Confirm<'a> = &'a dyn Fn(&[String]) -> bool;

impl TeamKey<'_> {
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
        // Unlock the file only through a member that stays. A departing provider may be
        // unreachable, and a user with only a departing member's credentials must not generate the
        // next secret.
        let secret = (self.block).try_members(self.providers, &file.name, &staying, Effort::Any);
        let secret = secret.map_err(|error| match error {
            TeamError::Locked { causes, .. } => refused(message!(
                "cannot unlock {} as a member that stays",
                file.name,
                causes = causes,
                help = "{ASK_ANOTHER}"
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
        self.check_not_in_recovery_block(&removed)?;
        self.start_generation(&mut draft, removed)?;
        self.commit(&lock, &file.contents, &draft)
    }

    /// Refuses a removal that leaves no member, or after which a departing member could learn the
    /// next secret: by running this command, or through access to a key provider that remains a
    /// member.
    pub(super) fn check_departure(
        &self,
        leaving: &[&Member],
        staying: &[&Member],
        confirm: Confirm<'_>,
    ) -> Result<()> {
        if staying.is_empty() {
            return Err(refused(message!(
                "no member would be left",
                help = "add another member first"
            )));
        }
        if has_private_key(&self.block, leaving) {
            return Err(refused(message!(
                "you cannot remove your own key, because you would learn the new secret",
                help = "{ASK_ANOTHER}",
                help =
                    "to replace your key, add the new one, and set KEYHOST_AGE_IDENTITY_FILE to it"
            )));
        }
        confirm_revoked(leaving, staying, confirm)
    }

    /// Refuses to remove a key that the `recovery` block lists, since every later write would fail.
    fn check_not_in_recovery_block(&self, removed: &[Removal]) -> Result<()> {
        for key in recovery::block_keys(self.providers.config)? {
            let id = NewMember::of_key(key, "").id();
            if let Some(removal) = removed.iter().find(|it| it.id == id) {
                return Err(refused(message!(
                    "the `recovery` block still lists {}",
                    removal.name,
                    help = "remove the key there first"
                )));
            }
        }
        Ok(())
    }
}

/// Refuses to give a secret to the providers among `receiving` until the user confirms that those who
/// leave have no access to them.
pub(super) fn confirm_revoked(
    leaving: &[&Member],
    receiving: &[&Member],
    confirm: Confirm<'_>,
) -> Result<()> {
    let shared = (receiving.iter()).filter(|it| matches!(it.holder, Holder::Provider(_)));
    let shared: Vec<_> = shared.map(|member| member.holder.id()).collect();
    if leaving.is_empty() || shared.is_empty() || confirm(&shared) {
        return Ok(());
    }
    Err(refused(message!(
        "anyone with access to {} would learn the new secret",
        shared.join(" or "),
        help = "revoke that access for those who leave, then confirm it at the prompt or with --revoked"
    )))
}

/// Resolves names, fingerprints and addresses to members and recovery keys.
fn select(contents: &Contents, names: &[String], file: &str) -> Result<Vec<Removal>> {
    let mut all: Vec<_> = contents.holders().map(|it| it.removal()).collect();
    let is_named = |it: &Removal, name: &String| it.id == *name || it.name == *name;
    if let Some(name) = (names.iter()).find(|name| !all.iter().any(|it| is_named(it, name))) {
        return Err(refused(message!(
            "{file} has no member or recovery key {}",
            shown_text::path(name.as_ref()),
            help = "`keyhost team list` shows the names and fingerprints"
        )));
    }
    all.retain(|it| names.iter().any(|name| is_named(it, name)));
    Ok(all)
}
