//! Turns a request for a key into a [`Unit`]: one state, and the configuration that protects it.
//!
//! `tofu` does not say which state it wants a key for. So the caller's directory and arguments have to give
//! the workspace and the [`Site`], which is a module with one set of backend settings.
//!
//! The state's configuration is the nearest `keyhost.hcl` in or above the module that encrypts. If none
//! encrypts, [`Lookup::choose`] takes one of the others. If there is no such file at all, it is the one
//! that the command started with.
//!
//! The methods take a [`Lookup`] as an argument, because a `keyhost exec` within another one shares its
//! resolver, but may have started with another configuration.

mod other_configs;
mod unit;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_config::lookup::{FILE_NAME, relative};
use keyhost_config::paths::shown;
use keyhost_config::source::ConfigError;
use keyhost_keys::error::Result;
use parking_lot::Mutex;

use super::caller::Caller;
use super::fallback;
use super::loader::{Loaded, Loader};
use super::lookup::{Lookup, Origin};
use super::site::Site;
use super::worktree::original_in_worktree;

pub(crate) use unit::{StateId, Unit, file_metadata};

/// Finds the location and the configuration of each state that one command uses.
pub(crate) struct Resolver {
    pub(crate) lookup: Lookup,
    pub(crate) loader: Loader,
    /// `status` and `rekey` run `tofu` in temporary modules. This maps the directory of each to the
    /// real module and backend location that it stands for.
    pub(crate) scratch: Mutex<BTreeMap<PathBuf, Site>>,
}

impl Resolver {
    pub(crate) fn new(lookup: Lookup, loader: Loader) -> Self {
        Self {
            lookup,
            loader,
            scratch: Mutex::default(),
        }
    }

    /// The module and backend settings with which the caller works.
    pub(crate) fn site(&self, lookup: &Lookup, caller: &Caller) -> Result<Site> {
        let registered = self.scratch.lock().get(caller.directory()).cloned();
        registered.map_or_else(|| Site::of(lookup, caller), Ok)
    }

    /// Finds the state that the caller works on, and its configuration.
    pub(crate) fn resolve(&self, lookup: &Lookup, caller: &Caller) -> Result<Unit> {
        let state = self.identify(lookup, caller)?;
        self.load(lookup, state)
    }

    /// The state that the caller's directory and arguments select.
    pub(crate) fn identify(&self, lookup: &Lookup, caller: &Caller) -> Result<StateId> {
        let site = self.site(lookup, caller)?;
        let workspace = site.workspace(caller).to_owned();
        Ok(StateId { site, workspace })
    }

    /// Finds a state's configuration, and evaluates it with the state's workspace and variables.
    pub(crate) fn load(&self, lookup: &Lookup, state: StateId) -> Result<Unit> {
        let nearest = lookup.choose(candidates(lookup, &state.site), |path| {
            let loaded = self.load_candidate(lookup, path, &state)?;
            let encrypts = loaded.has_targets();
            Ok((loaded, encrypts))
        })?;
        if let Some(loaded) = nearest {
            return Ok(state.with_config(loaded));
        }

        let start = lookup.start().unwrap_or(&self.loader.root.path);
        let loaded = self.load_for(start, &state)?;
        // This fails if starting elsewhere could have given the module another key.
        fallback::check(lookup, &loaded, &state.site)?;
        Ok(state.with_config(loaded))
    }

    /// In Terragrunt's temporary worktree, a configuration may lack an untracked file that it needs. An
    /// identical original then takes its place, whatever the error was.
    fn load_candidate(&self, lookup: &Lookup, path: &Path, state: &StateId) -> Result<Arc<Loaded>> {
        self.load_for(path, state).or_else(|error| {
            let original = original_in_worktree(path, &lookup.top()).ok_or(error)?;
            self.load_for(&relative(&original), state)
        })
    }

    fn load_for(&self, path: &Path, state: &StateId) -> Result<Arc<Loaded>> {
        self.loader
            .load(path, &state.workspace, &state.site.variables)
    }

    /// The files that [`Self::load`] may read for a caller, in the order in which it tries them.
    pub(crate) fn configs_for(&self, lookup: &Lookup, caller: &Caller) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        if let Ok(site) = self.site(lookup, caller) {
            paths.extend(candidates(lookup, &site).into_iter().flatten());
        }
        paths.extend(lookup.start().map(Path::to_owned));
        paths
    }

    /// Fails if the unit has its configuration only because a nearer one, which was loaded, has
    /// been deleted since. `rekey` asks this for each state, because someone may switch branches
    /// while it runs.
    pub(crate) fn check_deleted_configs(&self, unit: &Unit) -> Result<()> {
        let chosen_path = &unit.loaded.variant.identity;
        // The loader reports a change only for a file that it has read.
        let was_deleted =
            |path: &PathBuf| !path.exists() && self.loader.changed_file(path).is_some();
        let deleted = unit
            .site
            .source()
            .ancestors()
            .take_while(|directory| !chosen_path.starts_with(directory))
            .map(|directory| directory.join(FILE_NAME))
            .find(was_deleted);
        let Some(path) = deleted else {
            return Ok(());
        };

        let message = format!("{} was deleted after it was loaded", shown(&path));
        Err(ConfigError::new(message).into())
    }
}

/// The `keyhost.hcl` files in and above a module, nearest first. One that may not be used is an error.
fn candidates(lookup: &Lookup, site: &Site) -> Vec<Result<PathBuf>> {
    match site.origin {
        // This is Terragrunt's copy of a unit whose original was not found. A `keyhost.hcl` in
        // the copy is not trusted, because it may have come with the module's source.
        Origin::UnknownUnit => Vec::new(),
        _ => lookup.candidates(site.source()),
    }
}
