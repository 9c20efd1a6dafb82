//! Searches directories, generates the Terragrunt stacks in them, and gives each a verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::path::{Path, PathBuf};

use keyhost_config::module_values::encryption_variables;

use super::discovery::{Candidate, Found, search};
use super::locate::{self, Located};
use super::units::{self, Evaluated};
use super::users::{SelectedFile, Use};
use super::{Entry, Gap, Inventory, Location, Skipped, Verdict};
use crate::error::Result;
use crate::keys::cache::lock;
use crate::opentofu::paths::{canonical, identity};
use crate::opentofu::runner::terragrunt::Outputs;
use crate::opentofu::unit::UnitError;
use crate::opentofu::unit::gap::{Sign, Suggestion};
use crate::opentofu::unit::lookup::Lookup;
use crate::opentofu::unit::resolver::Unit;
use crate::opentofu::unit::tree::STACK_DIRECTORY;

/// The result of searching one directory.
struct Searched<'a> {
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
        let mut progress = Progress::default();
        let mut entries = Vec::new();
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
        let mut generated = Vec::<&PathBuf>::new();
        let mut others = Vec::new();
        for (path, found) in &searched.found {
            let stack = found.candidate().filter(|it| it.listing.is_stack());
            // Terragrunt generates nested stacks together with their parent, so they are skipped.
            let is_done = generated.iter().any(|parent| path.starts_with(parent));
            let Some(stack) = stack.filter(|_| !is_done) else {
                continue;
            };
            let server = self.server(path);
            match server.and_then(|server| stack.terragrunt(&self.runner(server)).generate()) {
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

    fn verdicts(
        &mut self,
        searched: Searched<'_>,
        progress: &mut Progress,
    ) -> BTreeMap<PathBuf, Judged> {
        let Searched { top, lookup, found } = searched;
        let is_unit = |found: &Found| found.candidate().is_some_and(|it| it.listing.is_unit());
        let (units, others): (Vec<_>, Vec<_>) = found.into_iter().partition(|(_, it)| is_unit(it));
        // An excluded or unreadable directory may hold units too.
        let hidden = others.iter().filter(|(_, it)| it.candidate().is_none());
        let generated = hidden.filter(|(path, _)| path.iter().any(|it| it == STACK_DIRECTORY));
        let parents = units
            .iter()
            .chain(generated)
            .flat_map(|(path, _)| path.ancestors().skip(1));
        let parents: BTreeSet<_> = parents.map(Path::to_owned).collect();
        let mut verdicts = BTreeMap::new();
        let mut has_root = false;
        let skipped = |reason| Ok(Judged::from(Verdict::Skipped(reason)));
        let identify = |it: &Candidate| {
            if it.listing.is_unit() {
                it.logical_path(&lookup.environment)
            } else {
                it.source.clone()
            }
        };
        // Terragrunt units come first, because a module that only serves as a unit's source is
        // skipped.
        let new = units
            .iter()
            .filter_map(|(path, it)| Some((path, it.candidate()?)));
        let new = new.filter(|(_, it)| !progress.listed.contains(&identify(it)));
        let mut evaluated = self.units(top, new.collect(), &parents, progress);
        for (path, found) in units.into_iter().chain(others) {
            let source = found.candidate().map(identify);
            let result = match found {
                Found::Skipped(reason) => skipped(reason),
                Found::Failed(error) => Err(error),
                Found::Directory(it) if progress.listed.contains(&identify(&it)) => {
                    Ok(Judged::default())
                }
                Found::Directory(_) if let Some(judged) = evaluated.remove(&path) => judged,
                Found::Directory(it) if !it.listing.is_module() => {
                    if parents.contains(&path) || !it.declared.locations.is_empty() {
                        continue;
                    }
                    skipped(Skipped::EmptyStack)
                        .map(|judged| judged.with_gap(&it, Sign::EmptyStack))
                }
                Found::Directory(it)
                    if progress.sources.contains(&it.source)
                        && !it.is_in_use(&lookup.environment) =>
                {
                    skipped(Skipped::Source)
                }
                Found::Directory(it) if !it.is_root_module(&lookup.environment) => {
                    let judged = if path == top {
                        self.module(&path, &it)
                    } else {
                        skipped(Skipped::NoState)
                    };
                    judged.map(|judged| {
                        if it.encrypts_state() {
                            judged.with_gap(&it, Sign::NoBackend)
                        } else {
                            judged
                        }
                    })
                }
                Found::Directory(it) => self.module(&path, &it),
            };
            let judged = result.unwrap_or_else(|error| Verdict::Unknown(error).into());
            match judged.verdicts[..] {
                [Verdict::Skipped(_)] if !judged.gaps.is_empty() => has_root = true,
                [Verdict::Skipped(Skipped::NoState | Skipped::Link | Skipped::Repository)] => {}
                [Verdict::Skipped(_)] => has_root = true,
                _ => {
                    has_root = true;
                    progress.listed.extend(source);
                }
            }
            verdicts.insert(path, judged);
        }
        if !has_root {
            let verdict = Verdict::Unknown(UnitError::NoModule.into());
            verdicts.insert(top.to_owned(), verdict.into());
        }
        verdicts
    }

    fn module(&mut self, path: &Path, candidate: &Candidate) -> Result<Judged> {
        let server = self.server(path)?;
        let located = locate::module(&self.runner(server), candidate, &self.inputs)?;
        Ok(self.covered(server, located))
    }

    /// Judges the units that no earlier search has listed.
    fn units(
        &mut self,
        top: &Path,
        candidates: Vec<(&PathBuf, &Candidate)>,
        parents: &BTreeSet<PathBuf>,
        progress: &mut Progress,
    ) -> BTreeMap<PathBuf, Result<Judged>> {
        let mut judged = BTreeMap::new();
        let mut served = Vec::new();
        for (path, candidate) in candidates {
            match self.server(path) {
                Ok(server) => served.push((path, candidate, server)),
                Err(error) => drop(judged.insert(path.clone(), Err(error))),
            }
        }
        let units = Vec::from_iter(served.iter().map(|&(path, candidate, server)| units::Unit {
            runner: self.runner(server),
            candidate,
            has_units_below: parents.contains(path),
        }));
        let results = units::evaluate(top, &units, self.jobs, &progress.outputs);
        for ((path, _, server), result) in served.into_iter().zip(results) {
            let result = result.and_then(|evaluated| match evaluated {
                Evaluated::Skipped(reason) => Ok(Verdict::Skipped(reason).into()),
                Evaluated::Rendered { source, located } => {
                    progress.sources.extend(source);
                    Ok(self.covered(server, (*located)?))
                }
            });
            judged.insert(path.clone(), result);
        }
        judged
    }

    /// Returns a verdict for each location. A location is covered only if its configuration can be
    /// resolved.
    fn covered(&self, server: usize, located: Located) -> Judged {
        let Located {
            locations,
            gaps,
            launch,
        } = located;
        let mut warning = gaps.first().map(Gap::to_string);
        let verdict = |inner| {
            let location = Location {
                inner,
                launch: launch.clone(),
                server,
                warning: warning.take(),
            };
            match self.resolve(&location) {
                Ok(unit) => {
                    for warning in unit.loaded.config.warnings() {
                        self.servers[server].agent().warn_once(warning);
                    }
                    Verdict::Covered(Box::new(location))
                }
                Err(error) => Verdict::Unknown(error),
            }
        };
        let verdicts = locations.into_iter().map(verdict).collect();
        Judged { verdicts, gaps }
    }

    /// Entries that share a location but not a configuration become unknown, because rekeying the
    /// state for one would lock out the other. With one configuration, the later entry gets a gap,
    /// because its real location may be another.
    fn check_shared_locations(&self, entries: &mut [Entry]) {
        let mut users: BTreeMap<String, Vec<User>> = BTreeMap::new();
        for (position, entry) in entries.iter().enumerate() {
            if let Verdict::Covered(location) = &entry.verdict
                && let Ok(unit) = self.resolve(location)
            {
                users.entry(location.describe()).or_default().push(User {
                    position,
                    unit,
                    is_declared: location.inner.is_declared,
                });
            }
        }
        for (location, users) in users {
            for user in &users {
                let entry = &mut entries[user.position];
                let mut others = users.iter().filter(|other| user.shares_location(other));
                let variant = &user.unit.loaded.variant;
                if let Some(other) = others.clone().find(|it| it.unit.loaded.variant != *variant) {
                    let other = other.unit.site.source().to_owned();
                    let location = location.clone();
                    let error = UnitError::SharedState { other, location };
                    entry.verdict = Verdict::Unknown(error.into());
                } else if let Some(first) = others.find(|it| it.position < user.position) {
                    entry.gaps.extend(user.gap(first, &location));
                }
            }
        }
    }

    fn skip_other_keys(&mut self, entries: &mut [Entry]) {
        let Some(path) = self.key_file.clone() else {
            return;
        };
        for entry in entries {
            let is_skipped = matches!(entry.verdict, Verdict::Skipped(_)) && entry.gaps.is_empty();
            if !is_skipped && self.use_of(entry, SelectedFile::at(&path)) != Use::Own {
                entry.verdict = Verdict::Skipped(Skipped::OtherKey);
                entry.gaps.clear();
            }
        }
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

/// The intermediate results of one scan.
#[derive(Default)]
struct Progress {
    outputs: Outputs,
    /// The local sources of Terragrunt units.
    sources: BTreeSet<PathBuf>,
    /// The absolute paths of the directories that were already examined and not skipped, so
    /// that none is listed twice.
    listed: BTreeSet<PathBuf>,
}

/// The verdicts and gaps of one directory.
#[derive(Default)]
struct Judged {
    verdicts: Vec<Verdict>,
    pub(super) gaps: Vec<Gap>,
}

impl From<Verdict> for Judged {
    fn from(verdict: Verdict) -> Self {
        Self {
            verdicts: vec![verdict],
            gaps: Vec::new(),
        }
    }
}

impl Judged {
    fn with_gap(mut self, candidate: &Candidate, sign: fn(Suggestion) -> Sign) -> Self {
        let suggestion = Suggestion::new(&candidate.declared, &candidate.source);
        self.gaps
            .push(Gap::new(&candidate.source, sign(suggestion)));
        self
    }
}

/// A covered entry.
struct User {
    position: usize,
    unit: Unit,
    is_declared: bool,
}

impl User {
    /// Both have the same description already.
    fn shares_location(&self, other: &Self) -> bool {
        let first = &self.unit.site.backend;
        let second = &other.unit.site.backend;
        // Local backends with the same `path` share the default workspace's state. `covers` would
        // miss that if they differ in `workspace_dir`.
        first.is_local() || first.covers(second) && second.covers(first)
    }

    /// Declarations settle a shared location, unless it comes from the environment, which may be
    /// another one for each module.
    fn gap(&self, other: &Self, location: &str) -> Option<Gap> {
        let variable = self.unit.site.backend.location_variable();
        let sign = Sign::SharedLocation {
            other: other.unit.site.source().to_owned(),
            location: location.to_owned(),
            variable,
        };
        let is_settled = self.is_declared && other.is_declared && variable.is_none();
        (!is_settled).then(|| Gap::new(self.unit.site.source(), sign))
    }
}
