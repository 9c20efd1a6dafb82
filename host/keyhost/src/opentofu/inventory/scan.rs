//! Searches directories, and generates the Terragrunt stacks in them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::path::{Path, PathBuf};

use keyhost_config::module_values::encryption_variables;

use super::verdicts::Progress;
use super::{Entry, Inventory, Skipped};
use crate::keys::key_provider::cache::lock;
use crate::opentofu::tofu::terragrunt::Terragrunt;
use crate::opentofu::unit::caller::{canonical, identity};
use crate::opentofu::unit::discovery::{Found, search};
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::lookup::Lookup;

/// The result of searching one directory.
pub(super) struct Searched<'a> {
    pub(super) top: &'a Path,
    pub(super) lookup: Lookup,
    pub(super) found: BTreeMap<PathBuf, Found>,
}

impl Inventory<'_> {
    /// Lists the modules in and below `directories`, sorted by path within each directory. This
    /// generates Terragrunt stacks and has Terragrunt download the sources of units, but changes no
    /// state.
    pub fn scan(&mut self, directories: &[PathBuf]) -> Vec<Entry> {
        let mut searches: Vec<_> = directories.iter().map(|top| self.search(top)).collect();
        self.allow_module_values(&searches);
        for searched in &mut searches {
            self.generate_stacks(searched);
        }
        let named = named_configuration(&searches);
        let (mut progress, mut entries) = (Progress::default(), Vec::new());
        for searched in searches {
            let top = searched.top;
            for (path, mut judged) in self.verdicts(searched, &mut progress) {
                let short = path.strip_prefix(".").ok().filter(|_| path != top);
                let directory = short.unwrap_or(&path);
                entries.extend(judged.verdicts.into_iter().map(|verdict| Entry {
                    directory: directory.to_owned(),
                    verdict,
                    gaps: mem::take(&mut judged.gaps),
                }));
            }
        }
        for server in &self.servers {
            lock(&server.agent().named).clone_from(&named);
        }
        self.check_shared_locations(&mut entries);
        self.skip_other_keys(&mut entries);
        entries
    }

    fn search<'a>(&self, top: &'a Path) -> Searched<'a> {
        let lookup = self.lookup(top);
        let found = search(&lookup, top);
        Searched { top, lookup, found }
    }

    /// The rules for finding the configurations below `top`.
    pub(crate) fn lookup(&self, top: &Path) -> Lookup {
        let environment = Environment::current();
        match (self.options)(top, self.inputs.clone()) {
            Ok(options) => Lookup::new(environment, Some(&options.path), options.lookup),
            // The search continues without a starting configuration, because the modules below
            // `top` may have their own.
            Err(_) => Lookup::new(environment, None, true),
        }
    }

    /// Lets `--var` name a variable that only a module declares, for its backend or for the method
    /// of a migration.
    fn allow_module_values(&mut self, searches: &[Searched<'_>]) {
        if self.inputs.values.is_empty() {
            return;
        }
        let found = searches.iter().flat_map(|searched| searched.found.values());
        for candidate in found.filter_map(Found::candidate) {
            self.module_variables.extend(candidate.backend_variables());
            if self.migration.uses_module_method() {
                let used = encryption_variables(&candidate.source).unwrap_or_default();
                self.module_variables.extend(used);
            }
        }
    }

    fn generate_stacks(&mut self, searched: &mut Searched<'_>) {
        let (mut generated, mut others) = (Vec::<&PathBuf>::new(), Vec::new());
        for (path, found) in &searched.found {
            let stack = found.candidate().filter(|it| it.listing.is_stack());
            // Terragrunt generates nested stacks together with their parent, so they are skipped.
            let is_done = generated.iter().any(|parent| path.starts_with(parent));
            let Some(stack) = stack.filter(|_| !is_done) else {
                continue;
            };
            let server = self.server(path);
            match server.and_then(|server| Terragrunt::new(&self.runner(server), stack).generate())
            {
                Ok(true) => generated.push(path),
                Ok(false) => others.push((path.clone(), Found::Skipped(Skipped::Template))),
                Err(error) => others.push((path.clone(), Found::Failed(error))),
            }
        }
        // Search again, because a stack can generate units anywhere below it. Those units can have
        // configuration files, which the loader would refuse as too new, so move its cutoff time to
        // now.
        if !generated.is_empty() {
            searched.found = search(&searched.lookup, searched.top);
            for server in &self.servers {
                server.agent().resolver.loader.refuse_later_files();
            }
        }
        searched.found.extend(others);
    }
}

/// The configuration of the searched directories, if they all have the same one. The
/// command's inputs are meant for that configuration.
fn named_configuration(searches: &[Searched<'_>]) -> Option<PathBuf> {
    let nearest = |searched: &Searched<'_>| {
        let config = searched.lookup.state_config(&canonical(searched.top), None);
        Some(identity(&config.ok()??))
    };
    let mut configs: BTreeSet<_> = searches.iter().map(nearest).collect();
    configs.pop_first().flatten().filter(|_| configs.is_empty())
}
