//! Checks the four [rules](crate::rules) on the states that a step has written. The key files come
//! from the checkout and from the remote, and not from the model.

use std::collections::BTreeMap;

use super::{ORIGIN, World};
use crate::failure::{Checked, ensure};
use crate::rules::Rule;
use crate::team::files::KEY_FILE;
use crate::team::model::{Model, StateId};
use crate::team::oracle::Contents;
use crate::team::plan::{Action, Stage};

impl World {
    pub(super) fn state_files(&self, model: &Model) -> BTreeMap<StateId, Vec<u8>> {
        let locations = model.locations().into_iter();
        locations
            .map(|id| (id, self.state_file(model, id)))
            .collect()
    }

    pub(super) fn check_rules(
        &mut self,
        stage: &Stage,
        before: &BTreeMap<StateId, Vec<u8>>,
    ) -> Checked {
        // In these steps, the test itself replaces a state.
        let is_by_test = matches!(stage.action, Action::Plant(_) | Action::Restore(_));
        let mut written = self.state_files(&stage.model);
        written.retain(|id, contents| !is_by_test && before[id] != *contents);

        for (id, contents) in &written {
            self.check_write(stage, *id, &before[id], contents)?;
        }

        // The printed steps also change key files, and those commands warn about remaining access.
        let is_script = matches!(stage.action, Action::Offboard(_));
        self.transcript
            .check_no_warning(!written.is_empty() && !is_script)
    }

    fn check_write(&mut self, stage: &Stage, id: StateId, old: &[u8], new: &[u8]) -> Checked {
        let model = &stage.model;
        let name = model.name(id);
        let directory = model.repository.teams()[model.team_of(id)];
        let path = format!("{directory}/{KEY_FILE}");
        let own = self.oracle.read_key_file(&self.read(&path));
        let published = self.published_key_file(&path);

        let (_, old_generation) = self.oracle.read_state(old);
        let (_, new_generation) = self.oracle.read_state(new);

        // Without a copy of the default branch, a write that keeps the state's key is not compared.
        let is_exempt = model.repository.is_single_branch && old_generation == new_generation;
        let mut generations = published.generations.keys();
        ensure!(
            is_exempt || generations.all(|generation| own.generations.contains_key(generation)),
            Broken(Rule::CurrentCheckout),
            "{name} was written, although {path} lacks a generation of the default branch"
        );

        let status = |generation: &Option<String>| own.generations.get(generation.as_ref()?);
        ensure!(
            old.is_empty() || status(&old_generation).is_some(),
            Broken(Rule::OwnMethods),
            "{name} was read, although {path} lacks its key"
        );
        ensure!(
            status(&new_generation).is_some_and(|status| status == "current"),
            Broken(Rule::OwnMethods),
            "{name} was not written with the current generation of {path}"
        );

        // A write follows the key file. Within a generation, a dropped reader still has the secret.
        let [old_readers, new_readers] = [old, new].map(|state| {
            self.oracle
                .identities
                .decrypt(state)
                .unwrap_or_default()
                .readers
        });
        let dropped = &(&old_readers - &new_readers) - &(&published.members | &published.recovery);
        ensure!(
            dropped.is_empty() || old_generation != new_generation,
            Broken(Rule::OnlyRekey),
            "{name} no longer lists {dropped:?}, who can still read it"
        );
        Ok(())
    }

    /// The default branch's version of a key file, which is empty if there is no such branch.
    fn published_key_file(&mut self, path: &str) -> Contents {
        let path = path.trim_start_matches("./");
        let shown = self
            .sandbox
            .run(&format!("git -C {ORIGIN} show HEAD:{path}"));
        self.oracle.read_key_file(&shown.stdout)
    }
}
