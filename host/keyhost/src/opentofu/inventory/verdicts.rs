//! Assigns a verdict to each directory that a search found.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::workspace;

use super::locate::{self, Located};
use super::scan::Searched;
use super::{Gap, Inventory, Location, Skipped, Verdict};
use crate::error::Result;
use crate::opentofu::tofu::dependency::Outputs;
use crate::opentofu::tofu::terragrunt::Terragrunt;
use crate::opentofu::unit::UnitError;
use crate::opentofu::unit::discovery::{Candidate, Found};
use crate::opentofu::unit::gap::Sign;
use crate::opentofu::unit::resolver::Unit;
use crate::opentofu::unit::suggestion::Suggestion;
use crate::opentofu::unit::tree::STACK_DIRECTORY;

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

/// The verdicts and gaps of one directory.
#[derive(Default)]
pub(super) struct Judged {
    pub(super) verdicts: Vec<Verdict>,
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

impl Inventory<'_> {
    pub(super) fn verdicts(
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
        let parents =
            (units.iter().chain(generated)).flat_map(|(path, _)| path.ancestors().skip(1));
        let parents: BTreeSet<_> = parents.map(Path::to_owned).collect();
        let (mut verdicts, mut has_root) = (BTreeMap::new(), false);
        let skipped = |reason| Ok(Judged::from(Verdict::Skipped(reason)));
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
                Found::Directory(it) if progress.listed.contains(&identify(&it)) => {
                    Ok(Judged::default())
                }
                Found::Directory(it) if it.listing.is_unit() => {
                    self.unit(&path, &it, parents.contains(&path), progress)
                }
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
                    let judged = match path == top {
                        true => self.module(&path, &it),
                        false => skipped(Skipped::NoState),
                    };
                    judged.map(|judged| match it.encrypts_state() {
                        true => judged.with_gap(&it, Sign::NoBackend),
                        false => judged,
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

    fn unit(
        &mut self,
        path: &Path,
        candidate: &Candidate,
        has_units_below: bool,
        progress: &mut Progress,
    ) -> Result<Judged> {
        let server = self.server(path)?;
        let runner = self.runner(server);
        let terragrunt = Terragrunt::new(&runner, candidate);
        let is_own_unit = candidate.listing.is_module() || !candidate.declared.locations.is_empty();
        if has_units_below && !is_own_unit && terragrunt.is_included()? {
            return Ok(Verdict::Skipped(Skipped::Included).into());
        }
        let Some(rendered) = terragrunt.render(&mut progress.outputs)? else {
            return Ok(Verdict::Skipped(Skipped::Template).into());
        };
        progress.sources.extend(rendered.source.clone());
        let located = locate::unit(&runner, candidate, &rendered, &mut progress.outputs)?;
        Ok(self.covered(server, located))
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

    pub(super) fn resolve(&self, location: &Location) -> Result<Unit> {
        let (resolver, site) = (
            &self.servers[location.server].agent().resolver,
            &location.inner.site,
        );
        resolver.resolve_site(&resolver.lookup, site.clone(), workspace::DEFAULT)
    }
}
