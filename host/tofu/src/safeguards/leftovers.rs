//! Searches modules for unencrypted files: the backups that a migration leaves behind, and other
//! states that no backend has, such as one from `-state=FILE` or a copy for editing.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_config::target::TargetName;
use keyhost_keys::paths::{canonical, module_name, repository};
use keyhost_secrets::message::{Explain, Message, message};

use super::diagnosis::{ERRORED_STATE, ERRORED_TEST_STATE};
use crate::agent::Agent;
use crate::encryption::is_unencrypted;
use crate::inventory::Inventory;
use crate::state_resolution::backend::{
    Backend, STATE_FILE, describe_damaged, has_state_name, is_file_encrypted,
};
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::neighbour::is_neighbouring_site;
use crate::state_resolution::tree::{Listing, Tree};
use crate::state_resolution::unreadable::Unreadable;

/// The result of [`search`].
#[derive(Default)]
#[non_exhaustive]
pub struct Leftovers {
    /// The unencrypted backups and other state files.
    pub backups: BTreeSet<PathBuf>,
    /// What could not be examined.
    pub omissions: Vec<Message>,
}

/// Searches the modules in and below `directory` whose states keyhost encrypts. Uses no key.
pub fn search(agent: &Agent, directory: &Path) -> Leftovers {
    let mut found = Leftovers::default();
    for files in found.collect(&agent.resolver.lookup, directory) {
        found.add_module(agent, files);
    }
    found
}

/// Like [`search`], for modules that may have no configuration in common.
pub fn find_leftovers(inventory: &mut Inventory<'_>, directory: &Path) -> Leftovers {
    let mut found = Leftovers::default();
    for files in found.collect(&inventory.lookup(directory), directory) {
        // A module without a usable configuration is the scan's to report.
        if let Ok(agent) = inventory.agent(&relative(&files.module)) {
            found.add_module(agent, files);
        }
    }
    found
}

/// What a module has to report, if its states should be encrypted.
struct Files {
    module: PathBuf,
    unencrypted: Vec<PathBuf>,
    unreadable: Vec<Unreadable>,
    damaged: Vec<Message>,
}

impl Files {
    fn of(lookup: &Lookup, listing: &Listing) -> Self {
        let module = &listing.path;
        let backend = Backend::current(&lookup.environment, module);

        // The module's own states, and that of a failed test, have other advice.
        let own = backend.existing_local_states();
        let others = listing
            .files
            .iter()
            .filter(|name| has_state_name(name) && *name != ERRORED_TEST_STATE)
            .map(|name| module.join(name))
            .filter(|path| !own.contains(path));
        let backups = backend.backups(module);
        let mut paths: BTreeSet<_> = backups
            .iter()
            .map(|path| canonical(path))
            .chain(others)
            .collect();
        paths.retain(|path| !lookup.excludes(path));

        let saved = lookup.environment.data_directory(module).join(STATE_FILE);
        let mut unreadable = backend.unreadable_states();
        unreadable.extend(paths.iter().chain([&saved]).filter_map(Unreadable::at));
        unreadable.retain(|file| !lookup.excludes(&file.path));

        let mut unencrypted = Vec::new();
        let mut damaged = Vec::new();
        for path in paths.iter().filter(|path| path.is_file()) {
            match is_file_encrypted(path) {
                Some(true) => {}
                Some(false) => unencrypted.push(relative(path)),
                // What remains of a failed write may be the only record of new resources.
                None if path.ends_with(ERRORED_STATE) => {}
                None => damaged.extend(describe_damaged(path)),
            }
        }
        Self {
            module: module.clone(),
            unencrypted,
            unreadable,
            damaged,
        }
    }
}

impl Leftovers {
    /// Most modules have nothing to report, so this loads no configuration.
    fn collect(&mut self, lookup: &Lookup, directory: &Path) -> Vec<Files> {
        let top = canonical(directory);
        let visible = Tree::read(&top);
        let hidden = visible.read_hidden();

        let mut found = Vec::new();
        for tree in [visible, hidden] {
            self.omissions.extend(lookup.omissions(&tree));
            let modules = tree.listings.iter().filter(|listing| {
                (listing.is_module() || listing.is_unit())
                    && repository(&listing.path) == repository(&top)
            });
            found.extend(modules.map(|listing| Files::of(lookup, listing)));
        }

        found.retain(|files| {
            let is_clean = files.unencrypted.is_empty()
                && files.unreadable.is_empty()
                && files.damaged.is_empty();
            !is_clean && !lookup.excludes(&files.module)
        });
        found
    }

    fn add_module(&mut self, agent: &Agent, files: Files) {
        let lookup = &agent.resolver.lookup;
        let module = &files.module;
        let summary = message!("cannot check {} for unencrypted files", module_name(module));
        let unit = match agent.resolve(&agent.caller(module)) {
            Ok(unit) => unit,
            Err(error) => return self.omissions.push(summary.cause(&error.explain())),
        };

        let config = &unit.loaded.config;
        if config.has_target(&TargetName::State)
            && !is_unencrypted(config, &TargetName::State)
            && !is_neighbouring_site(lookup, &unit.site)
        {
            self.backups.extend(files.unencrypted);
            self.omissions.extend(files.damaged);
            for file in files.unreadable {
                self.omissions
                    .push(summary.clone().cause(&file.to_string()));
            }
        }
    }
}
