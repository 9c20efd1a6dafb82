//! Checks the four [rules](crate::rules) on the states that a step has written.

use std::collections::BTreeMap;

use super::World;
use crate::case::Selector;
use crate::describe;
use crate::failure::{Checked, ensure};
use crate::model::{Model, Readers, StateId};
use crate::plan::{Action, Stage};
use crate::rules::Rule;

/// What a step starts from.
pub(super) struct Before {
    pub(super) model: Model,
    pub(super) files: BTreeMap<StateId, Vec<u8>>,
}

impl World {
    pub(super) fn check_rules(&mut self, stage: &Stage, before: &Before) -> Checked {
        let mut written = self.state_files(&stage.model);
        written.retain(|id, contents| before.files.get(id) != Some(contents));

        for (id, contents) in &written {
            let old = before.files.get(id).map(|old| self.readers(old));
            let write = Write {
                stage,
                id: *id,
                name: describe::state(&stage.model.repository, *id),
                old,
                new: self.readers(contents),
            };
            write.check_current_checkout()?;
            write.check_sure_of_key()?;
            write.check_own_methods(&before.model)?;
            write.check_only_rekey()?;
        }
        self.transcript.check_no_warning(!written.is_empty())
    }

    fn readers(&mut self, state: &[u8]) -> Readers {
        self.identities.decrypt(state).unwrap_or_default().readers
    }
}

/// A written state, with those who could decrypt it before and who can now.
struct Write<'a> {
    stage: &'a Stage,
    id: StateId,
    name: String,
    old: Option<Readers>,
    new: Readers,
}

impl Write<'_> {
    fn check_own_methods(&self, before: &Model) -> Checked {
        let Self { name, new, .. } = self;
        let migrates = matches!(self.stage.action, Action::Rekey(rekey) if rekey.migrates);
        ensure!(
            migrates || !before.has_parent_key(self.id),
            Broken(Rule::OwnMethods),
            "{name} was read with the parent's key"
        );

        let configured = self.stage.model.configured_readers(self.id);
        ensure!(
            *new == configured,
            Broken(Rule::OwnMethods),
            "{name} was written for {new:?}, but its configuration names {configured:?}"
        );
        Ok(())
    }

    fn check_only_rekey(&self) -> Checked {
        let Self { name, new, .. } = self;
        let Some(old) = &self.old else {
            return Ok(());
        };

        let is_allowed = match self.stage.action {
            Action::Rekey(rekey) => rekey.allows_new_readers || new.is_subset(old),
            _ => new == old,
        };
        ensure!(
            is_allowed,
            Broken(Rule::OnlyRekey),
            "the readers of {name} changed from {old:?} to {new:?}"
        );
        Ok(())
    }

    fn check_sure_of_key(&self) -> Checked {
        let config = self.stage.model.repository.config_of(self.id.module);
        let is_confirmed = self.old.as_ref() == Some(&self.new);
        let is_sure = match &self.stage.action {
            Action::Apply(launch) => !launch.names_root_config,
            Action::Rekey(rekey) => {
                config.selector != Selector::Variable || rekey.only == Some(self.id)
            }
            _ => false,
        };
        ensure!(
            is_sure || is_confirmed,
            Broken(Rule::SureOfKey),
            "{} got a key that nothing confirms",
            self.name
        );
        Ok(())
    }

    fn check_current_checkout(&self) -> Checked {
        ensure!(
            !self.stage.model.lacks_own_config(self.id.module),
            Broken(Rule::CurrentCheckout),
            "{} was written, although the default branch has another key for it",
            self.name
        );
        Ok(())
    }
}
