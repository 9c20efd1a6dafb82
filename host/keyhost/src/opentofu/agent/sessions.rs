//! The agent's state: a session per loaded configuration, and a record of `tofu`'s requests.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};

use keyhost_config::target::TargetName;
use keyhost_secrets::message::Message;

use super::client::Client;
use super::event::{Event, EventKind};
use super::options::Options;
use super::refusals::Refusals;
use super::session::Session;
use super::watch::Watch;
use crate::error::Result;
use crate::keys::key_provider::cache::lock;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::opentofu::unit::caller::Caller;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::loader::{Loaded, Loader, Variant};
use crate::opentofu::unit::lookup::Lookup;
use crate::opentofu::unit::resolver::{Resolver, Unit};
use crate::opentofu::unit::site::StateVariables;

/// The maximum number of events kept. Beyond it, the oldest event is dropped.
const MAXIMUM_EVENTS: usize = 4096;

/// Holds configurations and their keys. A [`Server`](super::Server) shares it with other processes.
pub struct Agent {
    pub(crate) options: Options,
    pub(crate) resolver: Resolver,
    root: Arc<Session>,
    sessions: Mutex<BTreeMap<Variant, Arc<Session>>>,
    /// The path of the socket. It is set when a server starts.
    pub(crate) socket: OnceLock<PathBuf>,
    /// The command with which `tofu` calls this agent.
    pub(crate) callback_program: OnceLock<Vec<String>>,
    /// The configuration of the module that the user's command names. The variables given to the
    /// command are meant for this configuration.
    pub(crate) named: Mutex<Option<PathBuf>>,
    /// The record of `tofu`'s requests, by directory and workspace.
    pub(crate) activity: Mutex<BTreeMap<(PathBuf, String), Activity>>,
    pub(super) watches: Mutex<BTreeMap<(PathBuf, String), Watch>>,
    pub(super) was_used: AtomicBool,
    /// The configurations for which the agent has already warned that a file has changed.
    pub(super) outdated: Mutex<BTreeSet<PathBuf>>,
    /// The backends for which `tofu` has reported that they have no workspaces.
    pub(crate) without_workspaces: Mutex<BTreeSet<BackendType>>,
    events: Mutex<Vec<Event>>,
    warnings: Mutex<BTreeSet<String>>,
}

/// The properties that determine whether a backend supports workspaces.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BackendType {
    pub(crate) program: OsString,
    pub(crate) kind: String,
    /// The names of the backend's settings.
    pub(crate) settings: BTreeSet<String>,
}

/// A record of `tofu`'s requests in one directory and workspace.
#[derive(Clone, Default)]
pub(crate) struct Activity {
    /// The stored metadata that `tofu` sent, newest first.
    pub(crate) stored: Vec<(TargetName, StoredMetadata)>,
    /// Why decryption last failed.
    pub(crate) failure: Option<Message>,
    /// Whether the agent refused `tofu` a key, with an error that says how to fix the problem.
    pub(crate) was_refused: bool,
    /// Whether `tofu` was given other variables than those in the agent's environment.
    pub(crate) has_own_variables: bool,
    pub(super) refusals: Refusals,
}

impl Activity {
    /// The metadata that may belong to the data of a target, most likely first.
    pub(super) fn candidates(&self, target: &TargetName) -> Vec<StoredMetadata> {
        // A data source that only another configuration names sends its metadata through the key
        // providers of the default.
        let default = TargetName::Remote(String::new());
        let is_named = matches!(target, TargetName::Remote(_)) && *target != default;
        let of = |name: &TargetName| {
            let entries = self.stored.iter().filter(|(other, _)| other == name);
            Vec::from_iter(entries.map(|(_, metadata)| metadata.clone()))
        };
        match of(target) {
            own if own.is_empty() && is_named => of(&default),
            own => own,
        }
    }
}

impl Agent {
    /// Loads the configuration. Secrets are read only when a key is needed.
    ///
    /// # Errors
    /// [`Error::Config`](crate::Error::Config) if the configuration is invalid.
    pub fn new(options: Options) -> Result<Self> {
        let lookup = Lookup::new(Environment::current(), Some(&options.path), options.lookup);
        let (inputs, context) = (options.inputs.clone(), options.context.clone());
        let loader = Loader::new(&lookup, &options.path, inputs, context)?;
        let resolver = Resolver::new(lookup, loader);
        let root = Arc::new(new_session(
            &options,
            &resolver,
            &resolver.loader.root,
            None,
        ));
        Ok(Self {
            sessions: Mutex::new(
                [(resolver.loader.root.variant.clone(), Arc::clone(&root))].into(),
            ),
            options,
            resolver,
            root,
            socket: OnceLock::new(),
            callback_program: OnceLock::new(),
            named: Mutex::default(),
            activity: Mutex::default(),
            watches: Mutex::default(),
            was_used: AtomicBool::new(false),
            outdated: Mutex::default(),
            without_workspaces: Mutex::default(),
            events: Mutex::default(),
            warnings: Mutex::default(),
        })
    }

    /// The configuration that the agent was created with.
    pub fn root(&self) -> &Arc<Session> {
        &self.root
    }

    /// The configuration that encrypts the module in `directory`, for its current workspace.
    ///
    /// # Errors
    /// [`Error::Config`](crate::Error::Config) if the configuration is invalid or belongs to
    /// another user, and [`Error::Unit`](crate::Error::Unit) if keyhost cannot determine which
    /// configuration applies.
    pub fn module(&self, directory: &Path) -> Result<Arc<Session>> {
        Ok(self.session(&self.resolve(&self.caller(directory))?.loaded))
    }

    /// Like [`Agent::module`], for the given workspace.
    ///
    /// # Errors
    /// As for [`Agent::module`].
    pub fn module_in(&self, directory: &Path, workspace: &str) -> Result<Arc<Session>> {
        let caller = self.caller(directory).in_workspace(workspace);
        Ok(self.session(&self.resolve(&caller)?.loaded))
    }

    pub(crate) fn environment(&self) -> &Environment {
        &self.resolver.lookup.environment
    }

    /// Describes a caller that has the agent's environment and runs in `directory`.
    pub(crate) fn caller(&self, directory: &Path) -> Caller {
        Caller::new(self.environment(), directory)
    }

    pub(crate) fn resolve(&self, caller: &Caller) -> Result<Unit> {
        self.resolver.resolve(&self.resolver.lookup, caller)
    }

    pub(crate) fn session(&self, loaded: &Arc<Loaded>) -> Arc<Session> {
        let mut sessions = lock(&self.sessions);
        let known = sessions.get(&loaded.variant).into_iter();
        let is_same = |session: &&Arc<Session>| Arc::ptr_eq(session.loaded(), loaded);
        if let Some(session) = known.chain([&self.root]).find(is_same) {
            return Arc::clone(session);
        }
        let session = new_session(&self.options, &self.resolver, loaded, Some(&self.root));
        let session = Arc::new(session);
        sessions.insert(loaded.variant.clone(), Arc::clone(&session));
        session
    }

    pub(super) fn record<T>(&self, caller: &Caller, update: impl FnOnce(&mut Activity) -> T) -> T {
        let key = (caller.directory().to_owned(), caller.workspace().to_owned());
        update(lock(&self.activity).entry(key).or_default())
    }

    pub(super) fn emit(&self, caller: &Caller, target: &TargetName, kind: EventKind) {
        let (directory, workspace) = (caller.directory().to_owned(), caller.workspace().to_owned());
        let event = Event {
            directory,
            workspace,
            target: target.clone(),
            kind,
        };
        let mut events = lock(&self.events);
        events.retain(|other| *other != event);
        if events.len() == MAXIMUM_EVENTS {
            events.remove(0);
        }
        events.push(event);
    }

    /// Removes and returns the distinct events so far, oldest first.
    pub fn take_events(&self) -> Vec<Event> {
        std::mem::take(&mut lock(&self.events))
    }

    /// Like [`Agent::take_events`], for the callers in one directory and workspace.
    pub(crate) fn take_events_of(&self, directory: &Path, workspace: &str) -> Vec<Event> {
        let is_own =
            |event: &mut Event| event.directory == directory && event.workspace == workspace;
        lock(&self.events).extract_if(.., is_own).collect()
    }

    /// Discards the events and activity of a directory that is being deleted.
    pub(crate) fn forget(&self, directory: &Path) {
        lock(&self.events).retain(|event| event.directory != directory);
        lock(&self.activity).retain(|(other, _), _| other != directory);
    }

    /// Shows a warning, unless it was shown before.
    pub fn warn_once(&self, message: &str) {
        if lock(&self.warnings).insert(message.to_owned()) {
            self.options.callbacks.warn(message);
        }
    }
}

fn new_session(
    options: &Options,
    resolver: &Resolver,
    loaded: &Arc<Loaded>,
    root: Option<&Session>,
) -> Session {
    let Variant {
        identity,
        workspace,
        variables,
    } = &loaded.variant;
    // The enclosing agent knows only the backend location that a module is initialized with, so it
    // is not used if the `states` block adds variables for a particular location.
    let is_shared = options.uses_enclosing_agent && *variables == StateVariables::default();
    let enclosing = Client::from_environment(identity)
        .filter(|_| is_shared)
        .map(|client| {
            let mut caller = Caller::new(&resolver.lookup.environment, loaded.config.directory());
            caller.workspace = workspace.clone().or(caller.workspace);
            client
                .calling_as(caller.without_module())
                .comparing_inputs(true)
        });
    Session::new(Arc::clone(loaded), |config| {
        let mut providers = options.key_providers(config);
        if enclosing.is_some() {
            providers = providers.with_agent(enclosing);
        }
        match root {
            Some(root) => providers.sharing_with(root.providers()),
            None => providers,
        }
    })
}
