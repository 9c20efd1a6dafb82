//! Searches directories, and asks Terragrunt about those that are its own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::workspace;

use super::locate::{self, Located};
use super::{Entry, Inventory, Location, Skipped, Verdict};
use crate::error::Result;
use crate::key_provider::cache::lock;
use crate::tofu::terragrunt::{Outputs, Terragrunt};
use crate::unit::UnitError;
use crate::unit::caller::{canonical, identity};
use crate::unit::discovery::{Candidate, Found, search};
use crate::unit::environment::Environment;
use crate::unit::lookup::Lookup;

/// What one scan has learned so far.
#[derive(Default)]
struct Progress {
    outputs: Outputs,
    /// The local sources of Terragrunt units.
    sources: BTreeSet<PathBuf>,
    /// The absolute paths of the directories that have an entry.
    seen: BTreeSet<PathBuf>,
}

impl Inventory<'_> {
    /// Lists the modules in and below `directories`, sorted within each. It generates Terragrunt
    /// stacks and has Terragrunt download the sources of units, but changes no state.
    pub fn scan(&mut self, directories: &[PathBuf]) -> Vec<Entry> {
        let (environment, given) = (Environment::current(), self.inputs.clone());
        let lookups: Vec<_> = directories
            .iter()
            .map(|top| self.lookup(&environment, top))
            .collect();
        let found: Vec<_> = (directories.iter().zip(&lookups))
            .map(|(top, lookup)| search(lookup, top))
            .collect();
        // `-var` may be meant for a backend, so the configuration need not declare that variable.
        let candidates = found
            .iter()
            .flat_map(BTreeMap::values)
            .filter_map(Found::candidate);
        let names: BTreeSet<_> = candidates.flat_map(Candidate::backend_variables).collect();
        let for_backend = self
            .inputs
            .values
            .extract_if(.., |(name, _)| names.contains(name));
        let for_backend: Vec<_> = for_backend.collect();
        self.inputs.environment.extend(for_backend);

        let (mut progress, mut entries) = (Progress::default(), Vec::new());
        for ((top, lookup), found) in directories.iter().zip(&lookups).zip(found) {
            let found = self.generate_stacks(lookup, top, found, &mut progress);
            let verdicts = self.verdicts(&environment, top, found, &given, &mut progress);
            for (path, verdicts) in verdicts {
                let short = path.strip_prefix(".").ok().filter(|_| path != *top);
                let directory = short.unwrap_or(&path);
                entries.extend(verdicts.into_iter().map(|verdict| Entry {
                    directory: directory.to_owned(),
                    verdict,
                }));
            }
        }
        self.name_configuration(directories, &lookups);
        self.refuse_shared_states(&mut entries);
        self.inputs = given;
        entries
    }

    fn lookup(&self, environment: &Environment, top: &Path) -> Lookup {
        match (self.options)(top, self.inputs.clone()) {
            Ok(options) => Lookup::new(environment.clone(), Some(&options.path), options.lookup),
            // The modules below may have configurations of their own.
            Err(_) => Lookup::new(environment.clone(), None, true),
        }
    }

    /// Returns the result of a new search, because a stack can put its units anywhere below it.
    fn generate_stacks(
        &mut self,
        lookup: &Lookup,
        top: &Path,
        found: BTreeMap<PathBuf, Found>,
        progress: &mut Progress,
    ) -> BTreeMap<PathBuf, Found> {
        let mut results = BTreeMap::new();
        for (path, found) in &found {
            let Some(stack) = found.candidate().filter(|it| it.listing.is_stack()) else {
                continue;
            };
            // Terragrunt generates the stacks below a stack along with it.
            let is_done = |(parent, result): (&PathBuf, &Option<Found>)| {
                path.starts_with(parent) && result.is_none()
            };
            if results.iter().any(is_done) {
                continue;
            }
            let generated = self.server(path).and_then(|server| {
                Terragrunt::new(&self.runner(server), &stack.source, &mut progress.outputs)
                    .generate()
            });
            let result = match generated {
                Ok(true) => None,
                Ok(false) => Some(Found::Skipped(Skipped::Template)),
                Err(error) => Some(Found::Failed(error)),
            };
            results.insert(path.clone(), result);
        }
        if results.is_empty() {
            return found;
        }
        let mut found = search(lookup, top);
        found.extend(
            results
                .into_iter()
                .filter_map(|(path, result)| Some((path, result?))),
        );
        found
    }

    fn verdicts(
        &mut self,
        environment: &Environment,
        top: &Path,
        found: BTreeMap<PathBuf, Found>,
        inputs: &keyhost_config::inputs::Inputs,
        progress: &mut Progress,
    ) -> BTreeMap<PathBuf, Vec<Verdict>> {
        let is_unit = |found: &Found| found.candidate().is_some_and(|it| it.listing.is_unit());
        let units: Vec<_> = found
            .iter()
            .filter(|(_, it)| is_unit(it))
            .map(|(path, _)| path.clone())
            .collect();
        let mut found = Vec::from_iter(found);
        // The units say which modules are only their sources.
        found.sort_by_key(|(_, found)| !is_unit(found));
        let (mut verdicts, mut has_root) = (BTreeMap::new(), false);
        for (path, found) in found {
            let is_new = progress.seen.insert(canonical(&path));
            let result = match found {
                Found::Skipped(reason) => Ok(Err(reason)),
                Found::Failed(error) => Err(error),
                Found::Directory(_) if !is_new => {
                    has_root = true;
                    continue;
                }
                Found::Directory(it) if it.listing.is_unit() => {
                    let has_units_below = units
                        .iter()
                        .any(|unit| unit.starts_with(&path) && *unit != path);
                    self.unit(&path, &it, has_units_below, progress)
                }
                Found::Directory(it) if !it.listing.is_module() => continue,
                Found::Directory(it)
                    if progress.sources.contains(&it.source) && !it.is_in_use(environment) =>
                {
                    Ok(Err(Skipped::Source))
                }
                Found::Directory(it) if path != top && !it.is_root_module(environment) => {
                    Ok(Err(Skipped::NoState))
                }
                Found::Directory(it) => self.server(&path).and_then(|server| {
                    Ok(Ok((
                        server,
                        locate::module(&self.runner(server), &it, inputs)?,
                    )))
                }),
            };
            has_root |= !matches!(
                result,
                Ok(Err(Skipped::NoState | Skipped::Link | Skipped::Repository))
            );
            let list = match result {
                Ok(Ok((server, located))) => self.covered(server, located),
                Ok(Err(reason)) => vec![Verdict::Skipped(reason)],
                Err(error) => vec![Verdict::Unknown(error)],
            };
            verdicts.insert(path, list);
        }
        if !has_root {
            verdicts.insert(
                top.to_owned(),
                vec![Verdict::Unknown(UnitError::NoModule.into())],
            );
        }
        verdicts
    }

    fn unit(
        &mut self,
        path: &Path,
        candidate: &Candidate,
        has_units_below: bool,
        progress: &mut Progress,
    ) -> Result<std::result::Result<(usize, Located), Skipped>> {
        let server = self.server(path)?;
        let runner = self.runner(server);
        let mut terragrunt = Terragrunt::new(&runner, &candidate.source, &mut progress.outputs);
        let is_own_unit = candidate.listing.is_module() || !candidate.declared.locations.is_empty();
        if has_units_below && !is_own_unit && terragrunt.is_included()? {
            return Ok(Err(Skipped::Included));
        }
        let Some(rendered) = terragrunt.render()? else {
            return Ok(Err(Skipped::Template));
        };
        progress.sources.extend(rendered.source.clone());
        Ok(Ok((
            server,
            locate::unit(&runner, candidate, &rendered, &mut progress.outputs)?,
        )))
    }

    fn covered(&self, server: usize, (locations, launch): Located) -> Vec<Verdict> {
        let agent = self.servers[server].agent();
        let verdict = |inner: crate::unit::location::Location| {
            let (resolver, site) = (&agent.resolver, inner.site.clone());
            match resolver.resolve_site(&resolver.lookup, site, workspace::DEFAULT) {
                Ok(unit) => {
                    unit.loaded
                        .config
                        .warnings()
                        .iter()
                        .for_each(|it| agent.warn_once(it));
                    let launch = launch.clone();
                    Verdict::Covered(Box::new(Location {
                        inner,
                        launch,
                        server,
                    }))
                }
                Err(error) => Verdict::Unknown(error),
            }
        };
        locations.into_iter().map(verdict).collect()
    }

    /// If all directories have the same configuration, the command's inputs are meant for it.
    fn name_configuration(&self, directories: &[PathBuf], lookups: &[Lookup]) {
        let nearest = |(top, lookup): (&PathBuf, &Lookup)| {
            let path = lookup.candidates(&canonical(top)).into_iter().next()?;
            Some(identity(&path.ok()?))
        };
        let mut configs: BTreeSet<_> = directories.iter().zip(lookups).map(nearest).collect();
        let named = configs.pop_first().flatten().filter(|_| configs.is_empty());
        for server in &self.servers {
            lock(&server.agent().named).clone_from(&named);
        }
    }

    /// Rekeying a state for one of two configurations would lock out the other.
    fn refuse_shared_states(&self, entries: &mut [Entry]) {
        let mut users: BTreeMap<String, Vec<(usize, _)>> = BTreeMap::new();
        for (position, entry) in entries.iter().enumerate() {
            let Verdict::Covered(location) = &entry.verdict else {
                continue;
            };
            let (resolver, site) = (
                &self.servers[location.server].agent().resolver,
                &location.inner.site,
            );
            if let Ok(unit) =
                resolver.resolve_site(&resolver.lookup, site.clone(), workspace::DEFAULT)
            {
                users
                    .entry(location.describe())
                    .or_default()
                    .push((position, unit));
            }
        }
        for (location, users) in users {
            for (position, unit) in &users {
                let mut others = users.iter().map(|(_, other)| other);
                let other = others.find(|other| {
                    let (one, two) = (&unit.site.backend, &other.site.backend);
                    // Local backends with one `path` can still differ in `workspace_dir`.
                    let is_same = one.is_local() || one.covers(two) && two.covers(one);
                    is_same && other.loaded.variant != unit.loaded.variant
                });
                if let Some(other) = other {
                    let (other, location) = (other.site.source().to_owned(), location.clone());
                    entries[*position].verdict =
                        Verdict::Unknown(UnitError::SharedState { other, location }.into());
                }
            }
        }
    }
}
