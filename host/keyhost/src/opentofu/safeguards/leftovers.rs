//! Searches modules for the unencrypted backups that a migration leaves behind.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Explain, Message, message};

use crate::opentofu::agent::Agent;
use crate::opentofu::encryption::is_unencrypted;
use crate::opentofu::state_resolution::backend::{Backend, STATE_FILE};
use crate::opentofu::state_resolution::neighbour::is_neighbouring_site;
use crate::opentofu::state_resolution::tree::Tree;
use crate::opentofu::state_resolution::unreadable::Unreadable;
use crate::paths::{canonical, module_name, repository};

/// The result of [`search`].
#[derive(Default)]
#[non_exhaustive]
pub struct Leftovers {
    /// The unencrypted backups.
    pub backups: BTreeSet<PathBuf>,
    /// What could not be examined.
    pub omissions: Vec<Message>,
}

/// Searches the modules in and below `directory` whose states keyhost encrypts. Uses no key.
pub fn search(agent: &Agent, directory: &Path) -> Leftovers {
    let lookup = &agent.resolver.lookup;
    let top = canonical(directory);
    let visible = Tree::read(&top);
    let hidden = visible.read_hidden();

    let mut found = Leftovers::default();
    for tree in [visible, hidden] {
        found.omissions.extend(lookup.omissions(&tree));
        for listing in &tree.listings {
            if (listing.is_module() || listing.is_unit())
                && repository(&listing.path) == repository(&top)
            {
                found.add_module(agent, &listing.path);
            }
        }
    }
    found
}

impl Leftovers {
    fn add_module(&mut self, agent: &Agent, module: &Path) {
        let lookup = &agent.resolver.lookup;
        let backend = Backend::current(agent.environment(), module);
        let backups = backend.unencrypted_backups(module);

        let saved = agent.environment().data_directory(module).join(STATE_FILE);
        let mut unreadable = backend.unreadable_states();
        unreadable.extend(Unreadable::at(saved));
        unreadable.extend(
            backend
                .backups(module)
                .iter()
                .map(|path| canonical(path))
                .filter_map(Unreadable::at),
        );
        unreadable.retain(|file| !lookup.excludes(&file.path));

        // Most modules have nothing to report, so their configurations need not be loaded.
        if backups.is_empty() && unreadable.is_empty() || lookup.excludes(module) {
            return;
        }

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
            self.backups.extend(backups);
            for file in unreadable {
                self.omissions
                    .push(summary.clone().cause(&file.to_string()));
            }
        }
    }
}
