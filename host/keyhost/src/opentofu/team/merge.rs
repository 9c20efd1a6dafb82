//! Merges two versions of a key file.

use keyhost_secrets::secret::Secret;

use super::TeamKey;
use super::changes::Outcome;
use super::draft::Draft;
use super::remove::Confirm;
use crate::error::{Error, Result};
use crate::keys::key_provider::team::contents::{Contents, Holder, Member, Removal};
use crate::keys::key_provider::team::error::{TeamError, refused};
use crate::keys::key_provider::team::file::KeyFile;
use crate::opentofu::git;

impl TeamKey<'_> {
    /// Merges another version into the file, and starts a generation. `other` has that version's
    /// contents and its name for messages. With `None`, both versions come from the conflict in
    /// Git's index.
    ///
    /// # Errors
    /// If the versions are unrelated or cannot both be unlocked, and as for [`TeamKey::remove`].
    pub fn merge(&self, other: Option<(&[u8], &str)>, confirm: Confirm<'_>) -> Result<Outcome> {
        let lock = self.lock()?;
        let (ours, theirs) = match other {
            Some((bytes, name)) => (
                self.read(&lock).map_err(with_conflict_help)?,
                KeyFile::parse(bytes, name)?,
            ),
            None => (self.staged(2, "our")?, self.staged(3, "their")?),
        };
        let mut generations = theirs.contents.generations.iter();
        // Anyone can create a file that these members can unlock, so require a shared history.
        if generations.all(|it| ours.contents.position(&it.reference).is_none()) {
            return Err(refused(format!(
                "{} and {} have no generation in common\nhelp: keep one; move the other's states to it with `keyhost rekey --recovery-identity`",
                ours.name, theirs.name
            )));
        }
        let (one, two) = self.unlock_both(&ours, &theirs)?;
        let mut draft = merge_generations(&one, &two);
        let (mut leaving, mut dropped, contents) = (Vec::new(), Vec::new(), &mut draft.contents);
        let sides = [
            (&one.contents, &two.contents),
            (&two.contents, &one.contents),
        ];
        for (side, other) in sides {
            for member in &side.members {
                match is_removed(&member.holder, side, other) {
                    true => leaving.push(member),
                    false => self.keep_member(&mut contents.members, member, &draft.secrets),
                }
            }
        }
        for (side, other) in sides {
            for key in &side.recovery {
                let holder = Holder::Key(key.clone());
                if is_removed(&holder, side, other) {
                    dropped.push(holder.removal());
                } else if contents.ids().all(|known| known != key.id()) {
                    contents.recovery.push(key.clone());
                }
            }
        }
        // A key that one side removed and then added again is not leaving.
        leaving.retain(|member| contents.ids().all(|id| id != member.holder.id()));
        self.check_departure(&leaving, &Vec::from_iter(&contents.members), confirm)?;
        dropped.extend(leaving.iter().map(|member| member.holder.removal()));
        let recorded = contents.generations.iter().flat_map(|it| &it.removed);
        let known: Vec<_> = (contents.ids().chain(recorded.map(|it| it.id.clone()))).collect();
        dropped.retain(|removal| !known.contains(&removal.id));
        self.start_generation(&mut draft, dropped)?;
        self.commit(&lock, &ours.contents, &draft)
    }

    /// Unlocks both versions. If one is an ancestor of the other, the descendant already has its
    /// secret, so this user need not be a member of the ancestor.
    fn unlock_both(&self, ours: &KeyFile, theirs: &KeyFile) -> Result<(Draft, Draft)> {
        let ancestor_position =
            |file: &KeyFile, of: &Contents| of.position(&file.contents.current().reference);
        let open = |file: &KeyFile, known: &Draft| match ancestor_position(file, &known.contents) {
            None => self.draft(file),
            Some(position) => Ok(Draft {
                secrets: file.open(&known.secrets[position])?,
                contents: file.contents.clone(),
            }),
        };
        if ancestor_position(theirs, &ours.contents).is_none() {
            let two = self.draft(theirs)?;
            return Ok((open(ours, &two)?, two));
        }
        // If both versions have the same current generation, this user may be a member of only one.
        // So try theirs if ours cannot be unlocked.
        let one = (self.draft(ours)).or_else(|error| {
            let two = self.draft(theirs).ok();
            let two = two.filter(|two| ancestor_position(ours, &two.contents).is_some());
            two.map_or(Err(error), |two| open(ours, &two))
        })?;
        let two = open(theirs, &one)?;
        Ok((one, two))
    }

    /// Adds a member to the merged list. If both versions list the same provider, the first entry
    /// stays unless it no longer matches the provider's block.
    fn keep_member(&self, members: &mut Vec<Member>, member: &Member, secrets: &[Secret]) {
        let id = member.holder.id();
        match members.iter_mut().find(|known| known.holder.id() == id) {
            None => members.push(member.clone()),
            Some(known) if self.check_unchanged(known, secrets).is_err() => *known = member.clone(),
            Some(_) => {}
        }
    }

    /// One side of a conflict, from Git's index.
    fn staged(&self, stage: u8, side: &str) -> Result<KeyFile> {
        let name = self.block.name();
        // Refuse during `git revert`, because merging would keep the member whose addition is being
        // reverted.
        if git::is_reverting(self.path()) {
            return Err(refused(format!(
                "a revert cannot undo a change of {name}\nhelp: restore it with `git checkout HEAD -- {name}`, then use `keyhost team add` or `keyhost team remove`"
            )));
        }
        let bytes = git::staged(self.path(), stage).ok_or_else(|| {
            refused(format!(
                "Git has no merge conflict for {name}\nhelp: restore one version of the file, and pass the other: `keyhost team merge FILE`"
            ))
        })?;
        Ok(KeyFile::parse(
            &bytes,
            &format!("{side} version of {name}"),
        )?)
    }
}

fn with_conflict_help(error: Error) -> Error {
    match error {
        Error::Team(TeamError::Conflict(name)) => refused(format!(
            "{name} has an unresolved merge conflict\nhelp: run `keyhost team merge` without a file, or restore one version first"
        )),
        error => error,
    }
}

/// Combines both histories. A generation that either side has retired stays retired.
fn merge_generations(one: &Draft, two: &Draft) -> Draft {
    let pairs = |side: &Draft| {
        let generations = side.contents.generations.clone().into_iter();
        generations.zip(side.secrets.clone()).collect::<Vec<_>>()
    };
    let mut all = pairs(one);
    for (generation, secret) in pairs(two) {
        match all
            .iter_mut()
            .find(|(it, _)| it.reference == generation.reference)
        {
            Some((known, _)) => known.is_retired |= generation.is_retired,
            None => all.push((generation, secret)),
        }
    }
    all.sort_by_key(|(generation, _)| generation.reference.number);
    let mut draft = Draft::default();
    (draft.contents.generations, draft.secrets) = all.into_iter().unzip();
    draft
}

/// Whether `other` has removed `holder`, or all keys with the holder's name, in a generation that
/// `side` does not have.
fn is_removed(holder: &Holder, side: &Contents, other: &Contents) -> bool {
    let Removal { id, name } = holder.removal();
    let has_name = other.holders().any(|it| it.name() == name);
    let unseen = (other.generations.iter()).filter(|it| side.position(&it.reference).is_none());
    let mut removals = unseen.flat_map(|generation| &generation.removed);
    removals.any(|removal| removal.id == id || removal.name == name && !has_name)
}
