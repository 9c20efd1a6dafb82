//! Finds the modules, Terragrunt units and stacks that need a guard, without a key or a program.
//!
//! A directory is *covered* if its `keyhost.hcl` encrypts states, and does not exclude it. A module
//! without a backend or a state may be a new root module, so it counts unless a `source` names it,
//! or it is [part of others](Uses::is_part_of_others), or in a directory that Git ignores, like a
//! downloaded one.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::inputs::Inputs;
use keyhost_config::module::guard_files;
use keyhost_config::paths::{canonical, repository};
use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_git as git;
use keyhost_secrets::message::{Explain, Message};

use super::Unguarded;
use super::unguarded::has_own_method;
use crate::encryption::is_unencrypted;
use crate::inventory::child_modules::Uses;
use crate::inventory::discovery::{Candidate, Found, search};
use crate::inventory::root_modules::{roots_among, sources, unused_among};
use crate::state_resolution::environment::Environment;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::standalone::load::load_nested_config;
use crate::state_resolution::tree::STACK_DIRECTORY;

/// The covered directories in and below one directory.
#[derive(Default)]
#[non_exhaustive]
pub struct Coverage {
    /// The modules and units, each with its configuration.
    pub modules: BTreeMap<PathBuf, PathBuf>,
    /// The Terragrunt stacks, whose units are generated.
    pub stacks: Vec<PathBuf>,
    /// Why some directories could not be examined.
    pub failures: Vec<Message>,
    /// The `modules` that have neither a backend nor a state. Each is a new root module, or a child
    /// module that only other repositories use.
    pub without_backend: BTreeSet<PathBuf>,
    /// The absolute directories that are excluded, or are only another module's source.
    exempt: BTreeSet<PathBuf>,
}

impl Coverage {
    /// Searches `directory`. If `is_named`, `config` applies to every module. Otherwise it need not
    /// exist, and only ends the search for each module's configuration outside Git.
    pub fn search(directory: &Path, config: &Path, is_named: bool) -> Self {
        let lookup = Lookup::new(Environment::current(), Some(config), !is_named);
        Self::among(&search(&lookup, directory), &lookup, directory)
    }

    /// Like [`Coverage::search`], for what a search of `directory` has `found`.
    pub(crate) fn among(
        found: &BTreeMap<PathBuf, Found>,
        lookup: &Lookup,
        directory: &Path,
    ) -> Self {
        let roots = BTreeSet::from_iter(roots_among(found, &lookup.environment));
        let uses = LazyCell::new(|| Uses::around(directory));
        let unused = BTreeSet::from_iter(unused_among(found, &roots, &uses));

        let start = canonical(directory);
        let ignored = LazyCell::new(|| repository(&start).map_or_default(git::ignored_paths));
        let is_ignored = |module: &Path| module.ancestors().any(|path| ignored.contains(path));

        let mut coverage = Self::default();
        // The search reports an exclusion only for a directory that already has a module.
        if lookup.excludes(&start) {
            coverage.exempt.insert(start.clone());
        }

        let mut encrypting = BTreeMap::new();
        for (path, result) in found {
            // A stack's units get their guards from their sources.
            if path.iter().any(|part| part == STACK_DIRECTORY) {
                continue;
            }

            let candidate = match result {
                Found::Directory(candidate) => candidate,
                // The path of a mistyped declaration does not exist, and so has no state.
                Found::Failed(error) if path.exists() && canonical(path).starts_with(&start) => {
                    coverage.failures.push(error.explain());
                    continue;
                }
                Found::Failed(_) | Found::Skipped(_) => continue,
            };

            let config = match lookup.state_config(&candidate.source, None) {
                Ok(Some(config)) => config,
                Ok(None) => continue,
                Err(error) => {
                    coverage.failures.push(error.explain());
                    continue;
                }
            };
            if !*encrypting
                .entry(config.clone())
                .or_insert_with(|| encrypts(&config))
            {
                continue;
            }

            if candidate.listing.is_stack() {
                coverage.stacks.push(path.clone());
            }

            let is_root = roots.contains(path);
            let is_unused = unused.contains(path);
            // A user may have guarded a source, so that Terragrunt copies the guard into its units.
            let has_guard = !guard_files(path).is_empty();
            let is_covered = if is_root {
                has_guard || !runs_encrypted_source(candidate)
            } else {
                let may_be_root = is_unused && !uses.is_part_of_others(candidate);
                (has_guard || may_be_root) && !is_ignored(&candidate.source)
            };

            if is_covered {
                if is_unused {
                    coverage.without_backend.insert(path.clone());
                }
                coverage.modules.insert(path.clone(), config);
            } else if !is_root && !is_unused && candidate.listing.is_module() {
                coverage.exempt.insert(candidate.source.clone());
            }
        }
        coverage
    }

    /// Covers a directory that the user has chosen, even if it has no module yet. An excluded
    /// directory, and a module that a `source` names, still get no guard.
    pub fn add(&mut self, directory: PathBuf, config: PathBuf) {
        if !self.exempt.contains(&canonical(&directory)) {
            self.modules.insert(directory, config);
        }
    }

    /// The covered directories in which a state could be written unencrypted.
    pub fn unguarded(&self) -> Vec<Unguarded> {
        let modules = self
            .modules
            .keys()
            .flat_map(|path| Unguarded::of_module(path));
        let stacks = self
            .stacks
            .iter()
            .flat_map(|path| Unguarded::of_stack(path));
        modules.chain(stacks).collect()
    }
}

/// Whether a configuration encrypts states. One that does not load is assumed to.
fn encrypts(config: &Path) -> bool {
    let state = TargetName::State;
    match load_nested_config(config, &Inputs::default(), workspace::DEFAULT) {
        Ok(config) => config.has_target(&state) && !is_unencrypted(&config, &state),
        Err(_) => true,
    }
}

/// Whether this is a unit whose source has its own `encryption` block, which a guard would override.
fn runs_encrypted_source(candidate: &Candidate) -> bool {
    candidate.listing.is_unit()
        && matches!(&sources(&candidate.listing)[..], [Some(source)] if has_own_method(source))
}
