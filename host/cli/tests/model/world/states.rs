//! Compares the files in the backend with the model.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use super::World;
use crate::failure::{Checked, ensure};
use crate::model::{Model, StateId};
use crate::{commands, describe, files};

impl World {
    /// The contents of the existing states.
    pub(super) fn state_files(&self, model: &Model) -> BTreeMap<StateId, Vec<u8>> {
        let read = |id| {
            let path = files::state_path(&model.repository, &self.sandbox.backend(), id);
            let contents = fs::read(self.sandbox.checkout.join(path)).ok()?;
            // An empty file is not a state: the local backend creates one in order to lock it.
            (!contents.is_empty()).then_some((id, contents))
        };
        model.locations().into_iter().filter_map(read).collect()
    }

    /// The contents of the files in each module's `.terraform`.
    pub(super) fn data_files(&self, model: &Model) -> BTreeMap<PathBuf, Vec<u8>> {
        let modules = model.repository.modules.iter();
        let directories = modules.map(|module| self.sandbox.checkout.join(module.directory()));
        let mut pending: Vec<_> = directories.map(|path| path.join(".terraform")).collect();
        let mut found = BTreeMap::new();
        while let Some(path) = pending.pop() {
            if let Ok(entries) = fs::read_dir(&path) {
                pending.extend(entries.map(|entry| entry.expect("list a directory").path()));
            } else if let Ok(contents) = fs::read(&path) {
                found.insert(path, contents);
            }
        }
        found
    }

    pub(super) fn check_states(&mut self, model: &Model, locations: &[StateId]) -> Checked {
        let files = self.state_files(model);
        for id in locations {
            let name = describe::state(&model.repository, *id);
            let file = files.get(id);
            let Some(expected) = model.states.get(id) else {
                ensure!(
                    file.is_none(),
                    SideEffect,
                    "{name} exists, but was never applied"
                );
                continue;
            };
            let file = file.map(Vec::as_slice);
            self.identities
                .check_state(&name, file, &expected.readers, expected.revision)?;
        }
        Ok(())
    }

    /// Checks that `tofu` without `keyhost exec` can read each of `states` whose module has a
    /// committed `encryption` block.
    pub(super) fn check_blocks(&mut self, model: &Model, states: &[StateId]) -> Checked {
        let repository = &model.repository;
        for id in states
            .iter()
            .filter(|id| repository.modules[id.module].has_block())
        {
            let output = self.shell(&commands::read_with_block(repository, *id));
            ensure!(
                output.succeeded && output.stdout == model.states[id].revision.to_string(),
                Unreadable,
                "the committed block cannot read {}",
                describe::state(repository, *id)
            );
            // Omit passing checks from the failure report.
            self.transcript.lines.pop();
        }
        Ok(())
    }
}
