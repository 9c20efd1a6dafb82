//! The agent's state, and which configuration applies to a caller.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::SystemTime;

use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;
use keyhost_config::{Config, Context, lookup};
use keyhost_secrets::shown_text;

use super::event::{Event, EventKind};
use super::options::Options;
use super::protocol::{Caller, identity};
use super::session::Session;
use crate::error::Result;
use crate::key_provider::cache::lock;
use crate::key_provider::metadata::StoredMetadata;

/// Older events are dropped if nobody takes them.
const MAXIMUM_EVENTS: usize = 4096;

/// Holds configurations and their keys. A [`Server`](super::Server) shares it with other processes.
pub struct Agent {
    pub(crate) options: Options,
    root: Arc<Session>,
    /// By the configuration's identity.
    files: Mutex<BTreeMap<PathBuf, File>>,
    /// The socket and the time at which the agent began to serve other processes.
    pub(super) serving: OnceLock<(PathBuf, SystemTime)>,
    /// By directory and workspace.
    pub(crate) activity: Mutex<BTreeMap<(PathBuf, String), Activity>>,
    pub(super) was_used: AtomicBool,
    events: Mutex<Vec<Event>>,
    warnings: Mutex<BTreeSet<String>>,
}

struct File {
    path: PathBuf,
    context: Context,
    /// By workspace. `None` is the workspace of the configuration's own directory.
    sessions: BTreeMap<Option<String>, Arc<Session>>,
}

/// What `tofu` requested in one directory and workspace.
#[derive(Clone, Default)]
pub(crate) struct Activity {
    /// The stored metadata that it sent, newest first.
    pub(crate) stored: Vec<(TargetName, StoredMetadata)>,
    /// Why decryption last failed.
    pub(crate) failure: Option<String>,
}

impl Agent {
    /// Loads the configuration. Secrets are read only when a key is needed.
    ///
    /// # Errors
    /// [`Error::Config`](crate::Error::Config) if the configuration is invalid.
    pub fn new(options: Options) -> Result<Self> {
        let mut file = File::new(&options.path, options.context.clone());
        if options.lookup {
            file.context = file.context.beside(&options.path);
        }
        let config = Config::load_in(&file.context, &options.path, &options.inputs)?;
        let root = Arc::new(Session::new(&options.path, config, |config| {
            options.key_providers(config)
        }));
        file.sessions.insert(None, Arc::clone(&root));
        Ok(Self {
            files: Mutex::new([(root.identity.clone(), file)].into()),
            options,
            root,
            serving: OnceLock::new(),
            activity: Mutex::default(),
            was_used: AtomicBool::new(false),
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
    /// [`Error::Config`](crate::Error::Config) if it is invalid or belongs to another user.
    pub fn module(&self, directory: &Path) -> Result<Arc<Session>> {
        self.nearest(&Caller::in_directory(directory), self.options.lookup)
    }

    /// Like [`Agent::module`], for the given workspace.
    ///
    /// # Errors
    /// As for [`Agent::module`].
    pub fn module_in(&self, directory: &Path, workspace: &str) -> Result<Arc<Session>> {
        self.nearest(
            &Caller::in_workspace(directory, workspace),
            self.options.lookup,
        )
    }

    pub(super) fn nearest(&self, caller: &Caller, lookup: bool) -> Result<Arc<Session>> {
        for path in self.candidates(caller, lookup) {
            let session = self.session(&path?, caller)?;
            // A unit's file may exist only for ephemeral resources or a credentials helper.
            if session.has_targets() || session.identity == self.root.identity {
                return Ok(session);
            }
        }
        self.session(&self.options.path, caller)
    }

    /// The configurations that may have encrypted a module's data earlier: those of its parent
    /// directories, and the agent's own, in the caller's workspace and in the initial one.
    pub(crate) fn predecessors(&self, caller: &Caller, lookup: bool) -> Vec<Arc<Session>> {
        let paths = self.candidates(caller, lookup).into_iter().flatten();
        let paths = paths.chain([self.options.path.clone()]);
        let sessions = paths.filter_map(|path| self.session(&path, caller).ok());
        let mut sessions: Vec<_> = sessions.chain([Arc::clone(&self.root)]).collect();
        sessions.dedup_by(|one, other| Arc::ptr_eq(one, other));
        sessions
    }

    fn candidates(
        &self,
        caller: &Caller,
        lookup: bool,
    ) -> Vec<std::result::Result<PathBuf, ConfigError>> {
        match lookup {
            true => lookup::candidates(caller.directory(), self.root.identity.parent()),
            false => Vec::new(),
        }
    }

    /// Loads a configuration for the caller's workspace, unless a current copy exists.
    pub(super) fn session(&self, path: &Path, caller: &Caller) -> Result<Arc<Session>> {
        let mut files = lock(&self.files);
        let file = files
            .entry(identity(path))
            .or_insert_with(|| File::new(path, Context::default().beside(path)));
        if file.context.has_changed() {
            let message = format!("{} changed after it was loaded", shown_text::path(path));
            return Err(ConfigError::new(message).into());
        }
        let workspace = match file.sessions.first_key_value() {
            Some((first, session)) if !session.config().depends_on_workspace() => first.clone(),
            _ => caller.workspace.clone(),
        };
        let current = file
            .sessions
            .get(&workspace)
            .filter(|session| !session.config().is_stale());
        let session = match current {
            Some(session) => Arc::clone(session),
            None => Arc::new(self.load(file, workspace.as_deref())?),
        };
        file.sessions.insert(workspace, Arc::clone(&session));
        Ok(session)
    }

    fn load(&self, file: &File, workspace: Option<&str>) -> Result<Session> {
        let mut context = file.context.clone();
        if let Some(workspace) = workspace {
            context = context.workspace(workspace);
        }
        if let Some((_, since)) = self.serving.get() {
            // A client could otherwise write a configuration that reveals the agent's variables.
            context = context.written_before(*since);
        }
        let mut inputs = self.options.inputs.clone();
        if file.path != self.options.path {
            // Other configurations need not declare these, and keep their own keys.
            inputs.environment.append(&mut inputs.values);
            if self.root.config().is_overridden() {
                inputs.encryption = None;
            }
        }
        let config = Config::load_in(&context, &file.path, &inputs)?;
        Ok(Session::new(&file.path, config, |config| {
            self.options
                .key_providers(config)
                .sharing_salts_with(self.root.providers())
        }))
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

    /// Shows a warning, unless it was shown before.
    pub fn warn_once(&self, message: &str) {
        if lock(&self.warnings).insert(message.to_owned()) {
            self.options.callbacks.warn(message);
        }
    }
}

impl File {
    fn new(path: &Path, context: Context) -> Self {
        Self {
            path: path.to_owned(),
            context,
            sessions: BTreeMap::new(),
        }
    }
}
