//! Finds state files that need an earlier generation, but that no examined backend has.
//!
//! `tofu apply -state=FILE` writes such a *loose* file, and so does a user who makes a backup. A
//! plain `rekey` does not cover it, and the retirement would make keyhost refuse it. A *generation*
//! is one version of the team key's secret, which a state's metadata names.

use std::cell::LazyCell;
use std::path::{Path, PathBuf};

use keyhost_config::paths::{argument, canonical, directory_of, identity, shown};
use keyhost_secrets::message::{Message, advice, command, message};
use keyhost_team::metadata::GenerationRef;

use super::Retirement;
use crate::checkout::key_files;
use crate::inventory::Inventory;
use crate::state_resolution::backend::describe_damaged;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::resolver::file_metadata;
use crate::state_resolution::state_paths::StatePaths;
use crate::state_resolution::states_advice::StatesAdvice;
use crate::state_resolution::unreadable::Unreadable;

impl Retirement<'_> {
    /// Blocks the retirement with each state file in the `directories` that needs an earlier
    /// generation, such as one that `tofu apply -state=FILE` wrote, and then compares what was
    /// examined with the list of states. Call this after [`Retirement::examine`].
    pub fn examine_files(&mut self, inventory: &Inventory<'_>, directories: &[PathBuf]) {
        // While there are blockers, the files may include modules' own states. Those need a plain
        // `rekey`, and not the advice below.
        if !self.blockers.is_empty() {
            return;
        }

        for top in directories {
            let lookup = inventory.lookup(top);
            let found = key_files::search(&lookup, top);
            self.reached.add_search(inventory, &found);
            self.blockers.extend(found.directory_errors);

            let files = found.state_files;
            let states = LazyCell::new(|| StatePaths::read(&lookup, &files));
            for path in &files {
                if let Some(file) = Unreadable::at(path) {
                    self.add_unreadable(&lookup, &file);
                    continue;
                }

                let Some(stored) = file_metadata(path) else {
                    self.blockers.extend(describe_damaged(path));
                    continue;
                };
                let Some(generation) = GenerationRef::of(&stored) else {
                    self.blockers
                        .extend(self.fallback_blocker(&lookup, &states, path));
                    continue;
                };
                if !self.retires(&generation) {
                    continue;
                }

                // The file may be the local state of a module that has a copy of the key file.
                let has_own_key = states
                    .owners(path)
                    .filter_map(|(site, workspace)| inventory.unit_at(site, &workspace))
                    .any(|unit| self.other_file_accepts(&unit.loaded.config, &generation));
                if !has_own_key {
                    let blocker =
                        self.loose_file_blocker(&lookup, &states, path, generation.number);
                    self.blockers.push(blocker);
                }
            }
        }

        if self.blockers.is_empty() {
            let missed = self.reached.missed(self.key.path());
            self.blockers = missed.obstacles;
            self.unexamined = missed.unexamined;
        }
    }

    /// A file that has no team key may need a fallback that is being removed, unless another
    /// configuration is meant for it.
    fn fallback_blocker(
        &self,
        lookup: &Lookup,
        states: &StatePaths,
        path: &Path,
    ) -> Option<Message> {
        let module = states
            .module_of(path)
            .map_or_else(|| directory_of(path), Path::to_owned);
        let config = lookup.state_config(&module, None).ok()??;
        if self.edited != Some(identity(&config)) {
            return None;
        }

        let declared = lookup.declared(&module).unwrap_or_default();
        Some(message!(
            "{} may need a fallback, and a plain `rekey` does not cover that file",
            shown(path),
            help = "run `{}`; if the file is only a backup, delete it or {}",
            command!("state rotate {}", argument(path)),
            StatesAdvice::new(&declared, &module).exclude_file(path)
        ))
    }

    fn add_unreadable(&mut self, lookup: &Lookup, file: &Unreadable) {
        let directory = directory_of(&file.path);
        let declared = lookup.declared(&directory).unwrap_or_default();
        self.blockers.push(message!(
            "{file}",
            help = "make it readable; if it does not need this key, {}",
            StatesAdvice::new(&declared, &directory).exclude_file(&file.path)
        ));
    }

    fn loose_file_blocker(
        &self,
        lookup: &Lookup,
        states: &StatePaths,
        path: &Path,
        generation: u32,
    ) -> Message {
        // `state rotate` would refuse to give another configuration's state this key.
        let name = shown(path);
        let command = match self.module_with_other_config(lookup, states, path) {
            Some(module) => format!("rekey --migrate-from parent {}", argument(module)),
            None => format!("state rotate {}", argument(path)),
        };

        let directory = directory_of(path);
        let declared = lookup.declared(&directory).unwrap_or_default();
        let blocker = message!(
            "{name} uses generation {generation}, and a plain `rekey` does not cover that file",
            help = "run `{}`; if the file is only a backup, delete it or {}",
            command!("{command}"),
            StatesAdvice::new(&declared, &directory).exclude_file(path)
        );

        // If the working directory is a module whose backend locations have their own variables,
        // `state rotate` uses those of the initialized one, which may select another key file.
        let here = lookup
            .declared(&canonical(Path::new("")))
            .unwrap_or_default();
        if self.key.varies() && here.locations.iter().any(|one| !one.var_files.is_empty()) {
            return blocker.help(advice!("before you rotate a file here, run `{}` with the backend settings of this key's environment", command!("exec -- tofu init -reconfigure")));
        }
        blocker
    }

    /// The module whose state a file is, if that module has another configuration.
    fn module_with_other_config<'s>(
        &self,
        lookup: &Lookup,
        states: &'s StatePaths,
        path: &Path,
    ) -> Option<&'s Path> {
        let module = states.module_of(path)?;
        let config = lookup.state_config(module, None).ok()??;
        (directory_of(&config) != canonical(self.key.providers.config().directory()))
            .then_some(module)
    }
}
