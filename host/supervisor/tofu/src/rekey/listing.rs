//! Keeps the [lists of states](StateList) true during a rekey.
//!
//! The [rules](crate::rules) give a location its line before a state there is rewritten. The line in
//! another key file's list goes once every workspace of the location has left that key.

use keyhost_config::paths::canonical;
use keyhost_keys::error::Result;
use keyhost_team::file::KeyFile;

use crate::rekey::Rekeyed;
use crate::runner::module::Module;
use crate::state_resolution::state_list::{Conflicts, StateList, key_files_in};

impl Module<'_> {
    /// Records a finished workspace. After the last one, updates the lists that the location has left.
    pub(super) fn finish_workspace(&self, name: &str, result: Option<&Rekeyed>) -> Result<()> {
        let mut progress = self.rekey_progress.lock();
        if let Some(rekeyed) = result {
            progress.before.extend(rekeyed.before.generation());
            progress.after.extend(rekeyed.after.generation());
        }

        let is_last = progress.remaining.remove(name) && progress.remaining.is_empty();
        let has_changed = progress
            .before
            .iter()
            .any(|old| !progress.after.contains(old));
        if !is_last || !has_changed {
            return Ok(());
        }

        let agent = self.runner.agent();
        let destination = self.destination();
        for key_file in key_files_in(&agent.resolver.lookup.tree()) {
            let Ok(Some(list)) = agent.lists.read(&canonical(&key_file)) else {
                continue;
            };
            let is_left = |file: KeyFile| {
                let has = |generation| file.contents.has(generation);
                progress.before.iter().any(has) && !progress.after.iter().any(has)
            };

            if list.has(&destination) && KeyFile::read(&key_file).is_ok_and(is_left) {
                StateList::edit(&key_file, Conflicts::Refuse, |list| {
                    list.remove(&destination)
                })?;
                agent.changed_lists.lock().insert(list.path.clone());
            }
        }
        Ok(())
    }
}
