//! Checks that a key file is authentic, and a valid successor of an earlier version.

use std::collections::BTreeSet;

use keyhost_secrets::message::message;

use super::merge::plan::Plan;
use super::{TeamKey, changes, history};
use crate::error::{Error, Result};
use crate::keys::team::contents::Contents;
use crate::keys::team::error::{TeamError, refused};
use crate::keys::team::file::KeyFile;
use crate::keys::team::member::Holder;

/// The maximum number of violations that an error lists.
const MAXIMUM_CAUSES: usize = 10;

impl TeamKey<'_> {
    /// Unlocks and authenticates the file. If `base` gives the contents and name of a trusted
    /// earlier version, also checks the changes since that version, and describes them.
    ///
    /// # Errors
    /// If the file is not authentic, or is not a valid successor of the base.
    pub fn verify(&self, base: Option<(&[u8], &str)>) -> Result<Vec<String>> {
        let base = base
            .map(|(bytes, name)| KeyFile::parse(bytes, name))
            .transpose()?;
        let file = KeyFile::read(self.path())?;

        // Unlocking also proves that the file has the secret of each generation that it lists.
        let unlock = || self.draft(&file).map(drop);
        let Some(base) = base else {
            return unlock().map(|()| Vec::new());
        };

        let mut causes = violations(&base.contents, &file.contents);
        let is_unrelated = !file.contents.is_related_to(&base.contents);
        // An invalid update may have dropped this user's key. That must not hide the cause.
        if !is_unrelated {
            match unlock() {
                Err(Error::Team(TeamError::Locked { .. })) if !causes.is_empty() => {}
                result => result?,
            }
        }

        let mut help = "merge the base branch, and resolve a conflict with `keyhost team merge`; if it is merged already, pass the base to `keyhost team merge FILE`";
        if is_unrelated {
            help = "the two files have no generation in common and cannot be merged; restore the key file from the base branch, or review its members if you recreated the file on purpose";
        } else if !unrecorded_removals(&base.contents, &file.contents).is_empty()
            && file.contents.has(&base.contents.current().reference)
        {
            help = "the base added a key that this branch has reverted or not merged; pass the base to `keyhost team merge FILE`, and if the key should go, run `keyhost team remove`";
        } else if causes.is_empty() {
            causes = exposures(&base.contents, &file.contents);
            help = "pass the base to `keyhost team merge FILE`, which retires such generations";
        }
        if causes.is_empty() {
            return Ok(changes::describe(&base.contents, &file.contents));
        }

        causes.truncate(MAXIMUM_CAUSES);
        Err(refused(message!(
            "{} is not a valid update of the base key file ({})",
            file.name,
            base.name,
            causes = causes,
            help = "{help}"
        )))
    }
}

/// The generations that a merge with the base would retire, and that the file gives no reason to
/// accept. The file must have all of the base's generations.
pub(super) fn exposures(base: &Contents, file: &Contents) -> Vec<String> {
    let mut causes = Vec::new();
    for exposure in Plan::new(base, file).exposures {
        let number = exposure.generation.number;
        let names = exposure.names;
        let cause = format!(
            "it accepts generation {number}, which {names} may know, after that removal was retired"
        );
        if !causes.contains(&cause)
            && !history::unknown_to(&file.generations, &exposure.removal)
                .contains(&exposure.generation.id)
        {
            causes.push(cause);
        }
    }
    causes
}

pub(super) fn violations(base: &Contents, file: &Contents) -> Vec<String> {
    let mut causes = changed_generations(base, file);
    for holder in unrecorded_removals(base, file) {
        causes.push(format!(
            "it lacks {holder}, but no new generation records the removal"
        ));
    }
    if base.has(&file.current().reference) && file.has(&base.current().reference) {
        causes.extend(changes_without_generation(base, file));
    }
    causes
}

/// Describes the base's generations that the file drops or alters.
fn changed_generations(base: &Contents, file: &Contents) -> Vec<String> {
    let mut causes = Vec::new();
    for old in &base.generations {
        let number = old.reference.number;
        match file
            .position(&old.reference)
            .map(|index| &file.generations[index])
        {
            None => causes.push(format!("it lacks the secret of generation {number}")),
            Some(new) if old.is_retired && !new.is_retired => {
                causes.push(format!("it accepts the retired generation {number}"));
            }
            Some(new) if old.removed != new.removed => {
                causes.push(format!("it changes the removals of generation {number}"));
            }
            Some(new) if new.notes.is_pending && history::is_retired(&base.generations, old) => {
                causes.push(format!(
                    "it undoes the retirement of the removals of generation {number}"
                ));
            }
            Some(_) => {}
        }
    }
    causes
}

/// The base's holders that the file neither lists nor records as removed.
fn unrecorded_removals(base: &Contents, file: &Contents) -> Vec<Holder> {
    let removed = file
        .removals_since(base)
        .into_iter()
        .map(|(_, removal)| removal.id.clone());
    let accounted: BTreeSet<_> = file.ids().chain(removed).collect();

    base.holders()
        .filter(|holder| !accounted.contains(&holder.id()))
        .collect()
}

/// Describes the changes that need a new generation, in a file that has started none.
fn changes_without_generation(base: &Contents, file: &Contents) -> Vec<String> {
    let mut causes = Vec::new();
    for old in base
        .members
        .iter()
        .filter(|member| matches!(member.holder, Holder::Provider(_)))
    {
        let id = old.holder.id();
        if file
            .members
            .iter()
            .any(|new| new.holder.id() == id && new.secret != old.secret)
        {
            causes.push(format!(
                "it changes the key of {} without a new generation",
                old.holder
            ));
        }
    }

    let is_new = |id: String| base.recovery.iter().all(|key| key.id() != id);
    for key in file.recovery.iter().filter(|key| is_new(key.id())) {
        causes.push(format!(
            "it adds the recovery key {key} without a new generation"
        ));
    }
    causes
}
