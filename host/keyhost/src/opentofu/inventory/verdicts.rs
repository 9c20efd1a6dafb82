//! Assigns a verdict to each directory that a search found.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::workspace;

use super::locate::{self, Located};
use super::scan::Searched;
use super::{Entry, Inventory, Location, Skipped, Verdict};
use crate::error::Result;
use crate::opentofu::tofu::dependency::Outputs;
use crate::opentofu::tofu::terragrunt::Terragrunt;
use crate::opentofu::unit::UnitError;
use crate::opentofu::unit::discovery::{Candidate, Found};
use crate::opentofu::unit::resolver::Unit;

/// The intermediate results of one scan.
#[derive(Default)]
pub(super) struct Progress {
    outputs: Outputs,
    /// The local sources of Terragrunt units.
    sources: BTreeSet<PathBuf>,
    /// The absolute paths of the directories that were already examined and not skipped, so
    /// that none is listed twice.
    listed: BTreeSet<PathBuf>,
}

impl Inventory<'_> {
    pub(super) fn verdicts(
        &mut self,
        searched: Searched<'_>,
        progress: &mut Progress,
    ) -> BTreeMap<PathBuf, Vec<Verdict>> {
        let Searched { top, lookup, found } = searched;
        let is_unit = |found: &Found| found.candidate().is_some_and(|it| it.listing.is_unit());
        let (units, others): (Vec<_>, Vec<_>) = found.into_iter().partition(|(_, it)| is_unit(it));
        let parents = units.iter().flat_map(|(path, _)| path.ancestors().skip(1));
        let parents: BTreeSet<_> = parents.map(Path::to_owned).collect();
        let (mut verdicts, mut has_root) = (BTreeMap::new(), false);
        let skipped = |reason| Ok(vec![Verdict::Skipped(reason)]);
        // Terragrunt units come first, because a module that only serves as a unit's source is
        // skipped.
        for (path, found) in units.into_iter().chain(others) {
            let identify = |it: &Candidate| match it.listing.is_unit() {
                true => it.logical_path(&lookup.environment),
                false => it.source.clone(),
            };
            let source = found.candidate().map(identify);
            let result = match found {
                Found::Skipped(reason) => skipped(reason),
                Found::Failed(error) => Err(error),
                Found::Directory(it) if progress.listed.contains(&identify(&it)) => Ok(Vec::new()),
                Found::Directory(it) if it.listing.is_unit() => {
                    self.unit(&path, &it, parents.contains(&path), progress)
                }
                Found::Directory(it) if !it.listing.is_module() => continue,
                Found::Directory(it)
                    if progress.sources.contains(&it.source)
                        && !it.is_in_use(&lookup.environment) =>
                {
                    skipped(Skipped::Source)
                }
                Found::Directory(it) if path != top && !it.is_root_module(&lookup.environment) => {
                    skipped(Skipped::NoState)
                }
                Found::Directory(it) => self.module(&path, &it),
            };
            let list = result.unwrap_or_else(|error| vec![Verdict::Unknown(error)]);
            match list[..] {
                [Verdict::Skipped(Skipped::NoState | Skipped::Link | Skipped::Repository)] => {}
                [Verdict::Skipped(_)] => has_root = true,
                _ => {
                    has_root = true;
                    progress.listed.extend(source);
                }
            }
            verdicts.insert(path, list);
        }
        if !has_root {
            let verdict = Verdict::Unknown(UnitError::NoModule.into());
            verdicts.insert(top.to_owned(), vec![verdict]);
        }
        verdicts
    }

    fn module(&mut self, path: &Path, candidate: &Candidate) -> Result<Vec<Verdict>> {
        let server = self.server(path)?;
        let located = locate::module(&self.runner(server), candidate, &self.inputs)?;
        Ok(self.covered(server, located))
    }

    fn unit(
        &mut self,
        path: &Path,
        candidate: &Candidate,
        has_units_below: bool,
        progress: &mut Progress,
    ) -> Result<Vec<Verdict>> {
        let server = self.server(path)?;
        let runner = self.runner(server);
        let terragrunt = Terragrunt::new(&runner, candidate);
        let is_own_unit = candidate.listing.is_module() || !candidate.declared.locations.is_empty();
        if has_units_below && !is_own_unit && terragrunt.is_included()? {
            return Ok(vec![Verdict::Skipped(Skipped::Included)]);
        }
        let Some(rendered) = terragrunt.render(&mut progress.outputs)? else {
            return Ok(vec![Verdict::Skipped(Skipped::Template)]);
        };
        progress.sources.extend(rendered.source.clone());
        let located = locate::unit(&runner, candidate, &rendered, &mut progress.outputs)?;
        Ok(self.covered(server, located))
    }

    /// Returns a verdict for each location. A location is covered only if its configuration can be
    /// resolved.
    fn covered(&self, server: usize, (locations, launch): Located) -> Vec<Verdict> {
        let verdict = |inner| {
            let location = Location {
                inner,
                launch: launch.clone(),
                server,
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
        locations.into_iter().map(verdict).collect()
    }

    pub(super) fn resolve(&self, location: &Location) -> Result<Unit> {
        let (resolver, site) = (
            &self.servers[location.server].agent().resolver,
            &location.inner.site,
        );
        resolver.resolve_site(&resolver.lookup, site.clone(), workspace::DEFAULT)
    }

    /// Sets the verdict of entries to `Verdict::Unknown` if they share a state but have different
    /// configurations. Rekeying the state for one configuration would lock out the other.
    pub(super) fn refuse_shared_states(&self, entries: &mut [Entry]) {
        let mut users: BTreeMap<String, Vec<(usize, Unit)>> = BTreeMap::new();
        for (position, entry) in entries.iter().enumerate() {
            if let Verdict::Covered(location) = &entry.verdict
                && let Ok(unit) = self.resolve(location)
            {
                let users = users.entry(location.describe()).or_default();
                users.push((position, unit));
            }
        }
        for (location, users) in users {
            for (position, unit) in &users {
                if let Some((_, other)) = users.iter().find(|(_, other)| conflict(unit, other)) {
                    let (other, location) = (other.site.source().to_owned(), location.clone());
                    let error = UnitError::SharedState { other, location };
                    entries[*position].verdict = Verdict::Unknown(error.into());
                }
            }
        }
    }
}

/// Whether two units share a state but use different configurations, or one configuration with
/// different variables. The caller has already checked that `Location::describe` returns the same
/// string for both.
fn conflict(one: &Unit, two: &Unit) -> bool {
    let (first, second) = (&one.site.backend, &two.site.backend);
    // Local backends with the same `path` share the default workspace's state. `covers` would miss
    // that if they differ in `workspace_dir`.
    let is_same = first.is_local() || first.covers(second) && second.covers(first);
    is_same && one.loaded.variant != two.loaded.variant
}
