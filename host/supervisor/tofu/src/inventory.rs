//! Finds every state in a repository, for `keyhost status`, `rekey` and `team retire`.
//!
//! A state that these commands miss keeps its old key, so each directory with a module gets a
//! [`Verdict`]: keyhost can access its states, it has none that belong to this repository, or it
//! may have states that keyhost cannot access. It can also have [gaps](Gap): signs of states that
//! the scan does not cover. A scan is complete only without gaps and unknown entries.
//!
//! A module can have several *locations*: sets of backend settings, each with one state per
//! workspace. [`Inventory::scan`] returns an [`Entry`] for each, and [`Inventory::open`] or
//! [`visit_states`] then gives access to its states.
//!
//! Modules can also have different configurations (`keyhost.hcl`). An *agent* loads those and holds
//! their keys, and its *server* passes the keys to `tofu`.

pub(super) mod child_modules;
pub(super) mod environments;
pub(super) mod root_modules;
pub(super) mod users;

mod backend_files;
pub(super) mod discovery;
mod evidence;
mod listed_modules;
mod listing;
mod locate;
mod scan;
pub(super) mod scanned;
mod shared_locations;
mod single_module;
mod units;
mod visit;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use keyhost_config::context::{fork_context, optional_values};
use keyhost_config::inputs::Inputs;
use keyhost_config::paths::identity;
use keyhost_config::{Context, workspace};
use keyhost_keys::error::{Error, Result};
use keyhost_keys::migration::Migration;
use keyhost_providers::key_version::CurrentVersions;

use super::agent::{Agent, Options};
use super::encryption::Encryption;
use super::runner::module::{InitKeys, Module};
use super::runner::{Launch, Runner};
use super::server::Server;
use super::state_resolution::environment::Environment;
use super::state_resolution::lookup::Lookup;
use super::state_resolution::resolver::Unit;
use super::state_resolution::site::{self, Site};
use super::state_resolution::state_list::{ByKeyFile, Destination};
use crate::state_resolution::resolver::StateId;
use scanned::Scanned;
use users::{FileValues, KeyFileUse, SelectedFile};

pub use super::state_resolution::gap::Gap;
pub use discovery::Skipped;
pub use listing::{KnownStates, list_known_states, list_together};
pub(crate) use listing::{SavedBackends, known_locations};
pub use visit::{Schedule, Visited, visit_states};

/// Finds the states below some directories, and gives access to them.
pub struct Inventory<'a> {
    encryption: Encryption,
    migration: Migration,
    program: Option<OsString>,
    /// The variable values and other inputs with which keyhost's configurations are loaded.
    inputs: Inputs,
    /// The variables of backends and module methods, which those configurations need not declare.
    /// [`Inventory::scan`] collects them before it starts a server.
    module_variables: BTreeSet<String>,
    /// Caches the contents of the files that were read, because a pipe can be read only once.
    context: Context,
    options: Box<OptionsFactory<'a>>,
    /// One server for each *starting configuration*: the one that `options` gives for a module's
    /// directory. Modules that have the same one share its server, so each secret is read once.
    servers: Vec<Server>,
    key_versions: CurrentVersions,
    /// Limits the inventory to the states of this team key file.
    key_file: Option<PathBuf>,
    /// Limits [`visit_states`] to the states of this workspace.
    workspace: Option<String>,
    jobs: NonZeroUsize,
    /// How long each Terragrunt command may take.
    terragrunt_limit: Option<Duration>,
    /// What the last scan has found, for comparing it with the lists of states.
    pub(crate) scanned: Scanned,
    /// The result of [`list_together`].
    listed_together: Arc<ByKeyFile>,
}

type OptionsFactory<'a> = dyn Fn(&Path, Inputs) -> Result<Options> + 'a;

/// A directory, or one of its backend locations.
#[non_exhaustive]
pub struct Entry {
    /// The directory. Its path starts with the directory that was searched.
    pub directory: PathBuf,
    /// Whether keyhost can access the directory's states.
    pub verdict: Verdict,
    /// The signs that the directory has states which the verdict does not account for.
    pub gaps: Vec<Gap>,
}

/// Whether keyhost can access the states of a directory.
#[non_exhaustive]
pub enum Verdict {
    /// [`Inventory::open`] gives access to the states in this location.
    Covered(Box<Location>),
    /// The directory has no state that belongs to this repository.
    Skipped(Skipped),
    /// The directory may have states that keyhost cannot access.
    Unknown(Error),
}

/// One backend location of a module or Terragrunt unit.
pub struct Location {
    /// The module and its backend settings (the [`Site`]), with what is declared about them.
    inner: site::Location,
    /// The program and environment with which `tofu` runs there.
    launch: Launch,
    /// The index of this location's server in [`Inventory::servers`].
    server: usize,
}

impl Location {
    /// The backend's type and the location of the default workspace in it, without credentials.
    pub fn describe(&self) -> String {
        let backend = &self.inner.site.backend;
        backend.describe(workspace::DEFAULT, &self.launch.environment)
    }

    pub(crate) fn destination(&self) -> Destination {
        Destination::new(&self.inner.site, &self.launch.environment)
    }
}

/// Like [`Location::describe`], with the settings that tell it apart from `others`.
pub fn describe_among(location: &Location, others: &[&Location]) -> String {
    let others: Vec<_> = others
        .iter()
        .map(|other| &other.inner.site.backend)
        .collect();
    location
        .inner
        .site
        .backend
        .describe_among(&others, &location.launch.environment)
}

impl<'a> Inventory<'a> {
    /// Creates an inventory. `options` returns the agent's settings for a module's directory and
    /// the given inputs. `migration` replaces any migration that is set on `encryption`.
    pub fn new(
        encryption: Encryption,
        migration: Migration,
        inputs: Inputs,
        options: impl Fn(&Path, Inputs) -> Result<Options> + 'a,
    ) -> Self {
        Self {
            encryption,
            migration,
            program: None,
            module_variables: BTreeSet::new(),
            inputs,
            context: Context::default(),
            options: Box::new(options),
            servers: Vec::new(),
            key_versions: CurrentVersions::default(),
            key_file: None,
            workspace: None,
            jobs: NonZeroUsize::MIN,
            terragrunt_limit: None,
            scanned: Scanned::default(),
            listed_together: Arc::default(),
        }
    }

    /// Runs this program, a name in `PATH` or a path, instead of `tofu` or `KEYHOST_TOFU`. A
    /// Terragrunt unit's own setting still takes precedence.
    #[must_use]
    pub fn program(mut self, program: impl Into<OsString>) -> Self {
        self.program = Some(program.into());
        self
    }

    /// Configures the backend of a location from [`Inventory::scan`].
    ///
    /// # Errors
    /// If `tofu` cannot configure the backend, or would upload plaintext to it.
    pub fn open(&self, location: &Location) -> Result<Module<'_>> {
        let Location {
            inner,
            launch,
            server,
            ..
        } = location;
        Module::at(self.runner(*server), inner.clone(), launch.clone())
    }

    /// Like [`Self::open`], for a caller that will examine the default workspace, and write nothing.
    pub(crate) fn open_for_reading(&self, location: &Location) -> Result<Module<'_>> {
        let runner = self.runner(location.server);
        let launch = location.launch.clone();
        Module::with_init_keys(runner, location.inner.clone(), launch, InitKeys::ReadOnly)
    }

    /// The agent that serves a directory.
    pub(crate) fn agent(&mut self, directory: &Path) -> Result<&Agent> {
        let server = self.server(directory)?;
        Ok(self.servers[server].agent())
    }

    /// The settings for running `tofu` or Terragrunt with the keys of one of the servers.
    fn runner(&self, server: usize) -> Runner<'_> {
        Runner {
            agent: self.servers[server].agent(),
            encryption: self.encryption.clone(),
            migration: self.migration.clone(),
            program: self.program.clone(),
            key_versions: self.key_versions.clone(),
            terragrunt_limit: self.terragrunt_limit,
            // `visit` sets this, to check that the keys do not change between its states.
            first_keys: None,
            listed_together: Arc::clone(&self.listed_together),
            // `Module` sets this if it has to open a location without the migration.
            has_dropped_migration: false,
        }
    }

    /// Starts the server for a directory's configuration unless it is running, and returns its
    /// index in [`Inventory::servers`].
    fn server(&mut self, directory: &Path) -> Result<usize> {
        let options = (self.options)(directory, self.inputs.clone())?;
        let config = identity(&options.path);
        if let Some(position) = self
            .servers
            .iter()
            .position(|server| server.agent().root().identity() == config)
        {
            return Ok(position);
        }

        // A fork shares the cached files, but tracks changes only to those that it reads itself.
        let context = fork_context(&self.context);
        let options = options.context(optional_values(context, self.module_variables.clone()));
        self.servers.push(Server::start(Agent::new(options)?)?);
        Ok(self.servers.len() - 1)
    }

    /// The rules for finding the configurations below `top`.
    pub(crate) fn lookup(&self, top: &Path) -> Lookup {
        let environment = Environment::current();
        match (self.options)(top, self.inputs.clone()) {
            Ok(options) => Lookup::new(environment, Some(&options.path), options.lookup),
            // The search continues without a starting configuration, because the modules below
            // `top` may have their own.
            Err(_) => {
                let searches_for_configs = true;
                Lookup::new(environment, None, searches_for_configs)
            }
        }
    }

    /// Loads the configuration of a location's default workspace. A [`Unit`] is one state with its
    /// configuration.
    pub(super) fn resolve(&self, location: &Location) -> Result<Unit> {
        let resolver = &self.servers[location.server].agent().resolver;
        let site = &location.inner.site;
        resolver.load(&resolver.lookup, StateId::new(site, workspace::DEFAULT))
    }

    /// Like [`Inventory::resolve`], for a site that the scan need not have reached. Returns `None`
    /// if that fails, or if no server has been started.
    ///
    /// Every server finds the configuration nearest to the site. The first server's own
    /// configuration applies if there is none, or if an option such as `--config` has named it.
    pub(crate) fn unit_at(&self, site: &Site, workspace: &str) -> Option<Unit> {
        let resolver = &self.servers.first()?.agent().resolver;
        resolver
            .load(&resolver.lookup, StateId::new(site, workspace))
            .ok()
    }

    /// Whether an entry's states, in any workspace, get a team key file from their own
    /// configuration, from a parent's, or not at all. Commands use this to select entries.
    ///
    /// An entry that cannot be resolved might use the file. It counts as [`KeyFileUse::Own`], so
    /// that commands report the entry and do not skip it.
    pub(crate) fn use_of(&mut self, entry: &Entry, file: SelectedFile<'_>) -> KeyFileUse {
        self.try_use_of(entry, file).unwrap_or(KeyFileUse::Own)
    }

    fn try_use_of(&mut self, entry: &Entry, file: SelectedFile<'_>) -> Result<KeyFileUse> {
        let (server, unit) = match &entry.verdict {
            Verdict::Covered(location) => (location.server, self.resolve(location)?),
            _ => {
                let server = self.server(&entry.directory)?;
                let agent = self.servers[server].agent();
                (server, agent.resolve(&agent.caller(&entry.directory))?)
            }
        };

        let agent = self.servers[server].agent();
        let config = &unit.loaded.config;

        // `file = "${var.env}.team"` names a key file that depends on a value. If the location's
        // `var_files` supply the variables and the workspace plays no part, its states all have
        // the current value. Otherwise another value could select `file`, so any value counts.
        // The `var_files` need not set every variable: the rest have this command's values, which
        // are the same for each state.
        let has_declared_values = || config.depends_on_location() && !config.depends_on_workspace();
        // A gap is about another location, which may have any of the module's keys.
        let is_fully_known = matches!(entry.verdict, Verdict::Covered(_)) && entry.gaps.is_empty();

        let values = if is_fully_known && has_declared_values() {
            FileValues::Current
        } else {
            FileValues::Any
        };
        Ok(file.use_by(agent, &unit, values))
    }
}

/// Skips the states that are not configured for this team key file.
#[must_use]
pub fn for_key_file<'a>(mut inventory: Inventory<'a>, path: PathBuf) -> Inventory<'a> {
    inventory.key_file = Some(path);
    inventory
}

/// Skips the states of all other workspaces.
#[must_use]
pub fn in_workspace<'a>(mut inventory: Inventory<'a>, name: String) -> Inventory<'a> {
    inventory.workspace = Some(name);
    inventory
}

/// Lets [`Inventory::scan`] evaluate this many independent Terragrunt units at once.
#[must_use]
pub fn with_jobs<'a>(mut inventory: Inventory<'a>, jobs: NonZeroUsize) -> Inventory<'a> {
    inventory.jobs = jobs;
    inventory
}
