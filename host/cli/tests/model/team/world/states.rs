//! Compares the files in the backend, and their `status` entries, with the model.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::World;
use super::key_files::owned;
use crate::case::WORKSPACES;
use crate::failure::{Checked, ensure};
use crate::team::case::Kind;
use crate::team::model::{Model, State, StateId};
use crate::team::plan::Stage;
use crate::team::{commands, files};
use crate::world::report::location;

impl World {
    pub(super) fn state_path(&self, model: &Model, id: StateId) -> PathBuf {
        files::state_path(&model.repository, &self.sandbox.backend(), id)
    }

    /// Reads a state file. A missing file reads as empty, like the empty file that the local
    /// backend creates for locking.
    pub(super) fn state_file(&self, model: &Model, id: StateId) -> Vec<u8> {
        fs::read(self.state_path(model, id)).unwrap_or_default()
    }

    pub(super) fn check_states(&mut self, model: &Model) -> Checked {
        for id in model.locations() {
            let name = model.name(id);
            let bytes = self.state_file(model, id);
            let Some(state) = model.states.get(&id) else {
                ensure!(
                    bytes.is_empty(),
                    SideEffect,
                    "{name} exists, but was never applied"
                );
                continue;
            };
            let written = self.written.entry((id, state.written));
            let is_intact = *written.or_insert_with(|| bytes.clone()) == bytes;
            ensure!(is_intact, SideEffect, "{name} has changed");
            self.check_readers(model, &name, state, &bytes)?;
        }
        Ok(())
    }

    fn check_readers(&mut self, model: &Model, name: &str, state: &State, bytes: &[u8]) -> Checked {
        let Some(version) = state.version else {
            return Ok(());
        };
        let (actual, generation) = self.oracle.read_state(bytes);
        let removed = &actual.readers & &owned(&state.excluded);
        ensure!(
            removed.is_empty(),
            WrongReaders,
            "{removed:?} can read {name} despite their removal"
        );
        let expected = &self.generation_ids[&model.versions[version].current];
        ensure!(
            generation.as_ref() == Some(expected),
            WrongReaders,
            "{name} is encrypted with the generation {generation:?}, instead of {expected}"
        );
        let expected = owned(&model.readers(version));
        ensure!(
            actual.readers == expected,
            WrongReaders,
            "{name} can be read by {:?}, instead of {expected:?}",
            actual.readers
        );
        // Members and recovery keys must be able to decrypt the state without the key file.
        let entry = self.oracle.identities.decrypt(bytes).unwrap_or_default();
        let expected = owned(&model.versions[version].names());
        ensure!(
            entry.readers == expected,
            WrongReaders,
            "the recovery entry of {name} is for {:?}, instead of {expected:?}",
            entry.readers
        );
        ensure!(
            actual.revision == Some(state.revision),
            Unreadable,
            "{name} holds revision {:?}, instead of {}",
            actual.revision,
            state.revision
        );
        Ok(())
    }

    /// Checks that `tofu` without `keyhost exec` can read each newly written state of a module
    /// that has a committed `encryption` block.
    pub(super) fn check_blocks(&mut self, model: &Model) -> Checked {
        for (id, state) in &model.states {
            let has_block = model.repository.modules[id.module].kind == Kind::Block;
            if !has_block || state.written != model.time || state.forgery.is_some() {
                continue;
            }
            let command = commands::read_with_block(&model.repository, *id);
            let output = self.transcript.run(&self.sandbox, &command);
            ensure!(
                output.succeeded && output.stdout == state.revision.to_string(),
                Unreadable,
                "the committed block cannot read {}",
                model.name(*id)
            );
            // Omit passing checks from the failure report.
            self.transcript.lines.pop();
        }
        Ok(())
    }

    pub(super) fn status(&mut self, stage: &Stage) -> Checked {
        let output = self.shell(stage.actor, "keyhost status --check --format json");
        self.transcript
            .check_outcome(output.succeeded, stage.refusal)?;
        let entries = serde_json::from_str::<Vec<Value>>(&output.stdout);
        ensure!(entries.is_ok(), WrongReport, "status printed no JSON array");
        let model = &stage.model;
        let entries = entries.unwrap_or_default();
        for id in model.states.keys() {
            let name = model.name(*id);
            let path = Some(self.state_path(model, *id));
            let directory = model.repository.directory(id.module);
            // An entry with an error has no location, so match it by directory and workspace.
            let is_own = |entry: &&Value| match location(&self.sandbox, entry) {
                None => {
                    entry["directory"] == directory
                        && entry["workspace"] == WORKSPACES[id.workspace]
                }
                found => found == path,
            };
            let own: Vec<_> = entries.iter().filter(is_own).collect();
            ensure!(
                own.len() == 1,
                WrongReport,
                "{name} has {} entries",
                own.len()
            );
            let entry = own[0];
            let problem = model.problem(stage.actor.checkout, *id);
            ensure!(
                entry["matches"] == problem.is_none(),
                WrongReport,
                "the problem of {name} is {problem:?}, but its entry is {entry}"
            );
            ensure!(
                entry["error"].is_null() || model.refusal(stage.actor, *id).is_some(),
                Unreadable,
                "status cannot read {name}"
            );
        }
        Ok(())
    }
}
