//! Creates and completes the [lists of states](StateList), for `keyhost init`, and says what they
//! should have, for the checks.
//!
//! This contacts no backend, so it needs no key or credentials. It knows the locations that a
//! module's files declare, and the one for which the module, or Terragrunt's copy of it, is
//! initialized. `init` also has Terragrunt [preview](crate::runner::preview) each unit.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::encryption_blocks;
use keyhost_config::paths::{argument, canonical, repository, shown};
use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_keys::error::{Result, UnitError, failure};
use keyhost_keys::key_provider::for_reading_blocks;
use keyhost_secrets::message::{Explain, Message, command, message};
use keyhost_team::has_varying_file;

use super::discovery::{Candidate, Found, mark_shared_data, search};
use super::root_modules::{roots_among, sources};
use super::{Entry, Inventory, Verdict, locate};
use crate::runner::preview;
use crate::state_resolution::backend::Backend;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::resolver::StateId;
use crate::state_resolution::site::{Location, Site};
use crate::state_resolution::standalone::load::load_nested_config;
use crate::state_resolution::state_list::{
    ByKeyFile, Conflicts, Destination, StateList, all_lists_in, key_files_in, refused,
};
use crate::state_resolution::tree::Tree;

/// The result of [`list_known_states`].
#[derive(Default)]
#[non_exhaustive]
pub struct KnownStates {
    /// The lists that are new or have changed.
    pub changed: BTreeSet<PathBuf>,
    /// The modules with a team key whose locations the checkout does not show.
    pub unlocated: Vec<PathBuf>,
    /// The units and stacks that Terragrunt could not evaluate, each with the reason.
    pub failed_units: BTreeMap<PathBuf, Message>,
}

/// Which of the locations count that only `tofu init` has saved, in a module or in Terragrunt's copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SavedBackends {
    All,
    /// For judging a commit. A saved location may be left over from another branch, so it counts only
    /// if the module has no line at all.
    OfUnlistedModules,
}

impl Inventory<'_> {
    pub(crate) fn has_team_block(&self, config: &Path) -> bool {
        has_team_block(config, &self.inputs)
    }

    /// The key files that encrypt states for the configurations in and below `top`.
    fn key_files(&self, lookup: &Lookup, top: &Path) -> Vec<PathBuf> {
        let tree = Tree::read(&canonical(top));
        let configs = tree.configs.iter().map(PathBuf::as_path);

        let mut files = Vec::new();
        for path in configs.chain(lookup.start()) {
            if !self.has_team_block(path) {
                continue;
            }
            let Ok(config) = load_nested_config(path, &self.inputs, workspace::DEFAULT) else {
                continue;
            };

            let providers = for_reading_blocks(&config);
            files.extend(providers.teams().key_file_of_states());
            // Other workspaces or variables select the other files.
            let team = providers.teams().team_of(&TargetName::State);
            if team.is_some_and(|team| has_varying_file(&config, &team)) {
                files.extend(key_files_in(&tree).iter().map(|file| canonical(file)));
            }
        }

        files.retain(|file| file.is_file());
        files
    }

    /// Returns the test of whether a module's configuration has a team key.
    fn team_filter(&self, lookup: &Lookup) -> impl FnMut(&Candidate) -> bool + use<> {
        let lookup = lookup.clone();
        let inputs = self.inputs.clone();
        let mut known = BTreeMap::new();

        move |module| {
            let config = lookup.state_config(&module.source, None).ok().flatten();
            config.is_some_and(|config| {
                let entry = known.entry(config);
                *entry.or_insert_with_key(|config: &PathBuf| has_team_block(config, &inputs))
            })
        }
    }

    fn add_module(
        &mut self,
        lookup: &Lookup,
        module: &Candidate,
        saved: SavedBackends,
        found: &mut ByKeyFile,
    ) -> Result<()> {
        let server = self.server(&module.listing.path)?;
        let runner = self.runner(server);
        let environment = &lookup.environment;

        let mut locations = if module.listing.is_unit() {
            let mut initialized = Vec::new();
            for working in module.initialized_copies(environment) {
                let caller = runner.agent().caller(&working);
                initialized.push(Location::new(Site::of(lookup, &caller)?));
            }
            initialized
        } else {
            locate::module(&runner, module, &self.inputs)?.locations
        };
        locations.retain(|location| is_complete(location, environment));

        let is_only_saved = |location: &Location| location.may_be_stale || module.listing.is_unit();
        if saved == SavedBackends::OfUnlistedModules
            && locations.iter().any(is_only_saved)
            && let Some(list) = self.list_of(&module.listing.path)
            && list.has_line_for(&module.source)
        {
            locations.retain(|location| !is_only_saved(location));
        }
        if locations.is_empty() {
            return Err(UnitError::NoModule.into());
        }

        for location in locations {
            self.add_location(server, lookup, location, environment, found)?;
        }
        Ok(())
    }

    /// Adds the locations that Terragrunt gives the units in and below `top`, and updates `known`.
    fn add_units(
        &mut self,
        lookup: &Lookup,
        top: &Path,
        found: &mut ByKeyFile,
        known: &mut KnownStates,
    ) -> Result<()> {
        let is_wanted = self.team_filter(lookup);
        self.terragrunt_limit = Some(preview::TIME_LIMIT);
        let units = self.preview_units(top, is_wanted);
        self.terragrunt_limit = None;

        let units = units?;
        known.unlocated.retain(|path| !units.contains_key(path));
        let initialized = found.values().flatten();
        let initialized = BTreeSet::from_iter(initialized.map(|it| it.source.clone()));

        for (path, verdicts) in units {
            for verdict in verdicts {
                let result = match verdict {
                    Verdict::Covered(unit)
                        if is_complete(&unit.inner, &unit.launch.environment) =>
                    {
                        let environment = &unit.launch.environment;
                        self.add_location(unit.server, lookup, unit.inner, environment, found)
                    }
                    Verdict::Covered(_) => Err(failure(message!("its backend lacks a setting"))),
                    Verdict::Unknown(error) => Err(error),
                    Verdict::Skipped(_) => Ok(()),
                };
                if let Err(error) = result
                    && !initialized.contains(&canonical(&path))
                {
                    let reason = error.explain().without_help();
                    known.failed_units.insert(path.clone(), reason);
                }
            }
        }
        Ok(())
    }

    /// Adds a location for each key file that encrypts there. `environment` is that of its `tofu`.
    fn add_location(
        &self,
        server: usize,
        lookup: &Lookup,
        location: Location,
        environment: &Environment,
        found: &mut ByKeyFile,
    ) -> Result<()> {
        let agent = self.servers[server].agent();
        let site = location.site;
        let declared = lookup.declared(site.source())?;

        let selected = environment.workspace(&site.working);
        for name in likely_workspaces(&site.backend, location.workspaces, selected) {
            let state = site.backend.state_path(&name);
            if state.is_some_and(|state| declared.excludes(&state)) {
                continue;
            }

            let unit = agent.resolver.load(lookup, StateId::new(&site, &name))?;
            let session = agent.session(&unit.loaded);
            if !session.has_team() {
                continue;
            }
            let key_file = session
                .providers()
                .teams()
                .key_file_of_states()
                .ok_or(UnitError::NoModule)?;
            if key_file.is_file() {
                let destination = Destination::new(&site, environment);
                found.entry(key_file).or_default().push(destination);
            }
        }
        Ok(())
    }
}

fn has_team_block(config: &Path, inputs: &Inputs) -> bool {
    encryption_blocks(config, inputs)
        .unwrap_or_default()
        .iter()
        .any(|block| block.starts_with("key_provider.team."))
}

fn is_complete(location: &Location, environment: &Environment) -> bool {
    let backend = &location.site.backend;
    backend.works_as_written() || backend.is_completed_by(environment)
}

/// The locations of the modules that a search of `top` has `found`, and the modules for which the
/// checkout shows none. This runs no program, so it locates only initialized Terragrunt units.
pub(crate) fn known_locations<'a>(
    inventory: &mut Inventory<'_>,
    lookup: &Lookup,
    found: &'a BTreeMap<PathBuf, Found>,
    top: &Path,
    saved: SavedBackends,
) -> (ByKeyFile, Vec<&'a Candidate>) {
    let mut modules = modules_with_states(found, &lookup.environment, top);
    let mut has_team = inventory.team_filter(lookup);
    modules.retain(|module| has_team(module));

    let mut located = ByKeyFile::new();
    modules.retain(|module| {
        inventory
            .add_module(lookup, module, saved, &mut located)
            .is_err()
    });
    (located, modules)
}

/// Lists the known locations of the modules in and below `top`.
///
/// # Errors
/// If a list is invalid or cannot be written.
pub fn list_known_states(inventory: &mut Inventory<'_>, top: &Path) -> Result<KnownStates> {
    let lookup = inventory.lookup(top);
    let mut known = KnownStates::default();
    let mut found = search(&lookup, top);
    mark_shared_data(found.values_mut(), &lookup.environment);

    let (mut by_key_file, unlocated) =
        known_locations(inventory, &lookup, &found, top, SavedBackends::All);
    for key_file in inventory.key_files(&lookup, top) {
        by_key_file.entry(key_file).or_default();
    }

    known.unlocated = Vec::from_iter(unlocated.iter().map(|module| module.listing.path.clone()));
    inventory.add_units(&lookup, top, &mut by_key_file, &mut known)?;

    // A job can write to every location of a module whose line is `*`.
    let mut needs_lines = |module: &Path| {
        let list = inventory.list_of(module);
        !list.is_some_and(|list| list.has_wildcard_for(&canonical(module)))
    };
    known.unlocated.retain(|module| needs_lines(module));
    known.failed_units.retain(|unit, _| needs_lines(unit));

    // A list that a subdirectory began would lack the key file's other modules.
    let top = canonical(top);
    let is_root = repository(&top).is_none_or(|root| root == top);
    for (key_file, destinations) in &by_key_file {
        let path = StateList::path_of(key_file);
        let is_new = !path.exists();
        if is_new {
            if !is_root && !key_file.starts_with(&top) {
                continue;
            }
            let located = Vec::from_iter(by_key_file.values().flatten());
            refuse_abandoned_list(&lookup.tree(), &path, &located)?;
            StateList::create(key_file)?;
        }

        let add_all = |list: &mut StateList| list.add(destinations);
        if StateList::edit(key_file, Conflicts::KeepBothSides, add_all)? || is_new {
            known.changed.insert(path);
        }
    }
    Ok(known)
}

/// Makes a rekey add the lines of all the local states among `entries` with one write, once it finds
/// a state without a line.
///
/// A line must be stored before its state gets the key, so that a crash cannot leave the state
/// unlisted. One write for each state would take longer than encrypting many local states. A remote
/// location may be empty, and its line would then make `team retire` ask, so it waits for its state.
pub fn list_together(inventory: &mut Inventory<'_>, entries: &[Entry]) {
    let mut found = ByKeyFile::new();
    for entry in entries {
        if let Verdict::Covered(location) = &entry.verdict
            && let backend = &location.inner.site.backend
            && backend.is_local()
            && !backend.existing_local_states().is_empty()
        {
            let server = location.server;
            let lookup = &inventory.servers[server].agent().resolver.lookup;
            let environment = &location.launch.environment;
            let inner = location.inner.clone();
            // The rekey reports the error when it opens the location.
            let _ = inventory.add_location(server, lookup, inner, environment, &mut found);
        }
    }
    inventory.listed_together = Arc::new(found);
}

/// Refuses a `new` list while another has no key file, and a line that is not among the `located`.
/// That file has probably moved, and the new list would lack a location that only a write has shown.
fn refuse_abandoned_list(tree: &Tree, new: &Path, located: &[&Destination]) -> Result<()> {
    let has_other_line = |list: &StateList| {
        let known = BTreeSet::from_iter(located.iter().map(|destination| list.record(destination)));
        list.text.records().any(|record| !known.contains(record))
    };

    for key_file in all_lists_in(tree)
        .iter()
        .map(|list| list.with_extension(""))
    {
        if !key_file.exists()
            && let Some(list) = StateList::read(&key_file)?
            && has_other_line(&list)
        {
            return Err(refused(message!(
                "{} lists states, but has no key file beside it",
                shown(&list.path),
                help = "if that key file has moved, run `git mv {} {}`; if none of those states has its key any longer, delete the list",
                argument(&list.path),
                argument(new),
                help = "then run `{}`",
                command!("init")
            )));
        }
    }
    Ok(())
}

/// The workspaces whose key files get the location's line. Usually, all have the same one.
fn likely_workspaces(backend: &Backend, declared: Vec<String>, selected: String) -> Vec<String> {
    let mut names = backend.local_workspaces();
    names.retain(|name| backend.has_local_state(name));
    if names.is_empty() {
        names.push(selected);
    }
    names.extend(declared);
    names
}

/// A module without a backend or a state may be a child module, so it counts only if it is alone,
/// or was set up for encryption.
fn modules_with_states<'a>(
    found: &'a BTreeMap<PathBuf, Found>,
    environment: &Environment,
    top: &Path,
) -> Vec<&'a Candidate> {
    let roots = BTreeSet::from_iter(roots_among(found, environment));
    let is_alone = found.len() == 1 && found.contains_key(top);

    // A unit's source may have a `backend` block for Terragrunt to complete.
    let unit_sources: BTreeSet<_> = found
        .values()
        .filter_map(Found::candidate)
        .filter(|candidate| candidate.listing.is_unit())
        .flat_map(|unit| sources(&unit.listing))
        .flatten()
        .collect();
    let has_state = |path: &Path, module: &Candidate| {
        if unit_sources.contains(&module.source) && !module.listing.is_unit() {
            return module.is_in_use(environment);
        }
        roots.contains(path) || module.listing.is_module() && (is_alone || module.encrypts_state())
    };

    found
        .iter()
        .filter_map(|(path, found)| match found {
            Found::Directory(module) if has_state(path, module) => Some(module),
            _ => None,
        })
        .collect()
}
