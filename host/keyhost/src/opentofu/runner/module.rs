//! Accesses the states in one backend location through `tofu`, which supports every backend.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use keyhost_config::inputs::Inputs;
use keyhost_config::module_values::encryption_needs_module;
use keyhost_config::outline::Outline;
use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::shown_text::{self, Redactions};
use memchr::memmem;
use zeroize::Zeroizing;

use super::command::{self, start_quickly};
use super::damage;
use super::lock_wait::LockWait;
use super::messages::{
    self, LISTING_DENIED, NO_PROVIDERS, NO_WORKSPACES, NOT_INITIALIZED, UNLOCK_FAILED,
};
use super::process::{self, Finished, Observed};
use super::scratch::{OVERRIDE_FILE, Scratch};
use super::variables::Variables;
use super::version::warn_about_other_version;
use super::{Launch, Runner};
use crate::error::{Error, Result, TofuError, UnitError};
use crate::keys::cache::lock;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::migration::{Migration, OtherMethod};
use crate::opentofu::agent::BackendType;
use crate::opentofu::agent::journal::{EventKind, Refusals};
use crate::opentofu::agent::protocol::Expected;
use crate::opentofu::encryption::{Access, Encryption, Scope};
use crate::opentofu::unit::backend::Backend;
use crate::opentofu::unit::gap::{Gap, Sign};
use crate::opentofu::unit::neighbour;
use crate::opentofu::unit::resolver::Unit;
use crate::opentofu::unit::site::Location;
use crate::paths::module_name;

const LIST_WORKSPACES: [&str; 3] = ["workspace", "list", "-no-color"];

/// The delay between attempts to lock a state doubles, because each one starts `tofu`.
const FIRST_LOCK_DELAY: Duration = Duration::from_secs(1);
const MAXIMUM_LOCK_DELAY: Duration = Duration::from_secs(8);

/// Up to this size in bytes, a state adds little to the memory that `tofu` needs to start.
const SMALL_STATE: u64 = 1 << 20;

/// The states of a root module or Terragrunt unit in one backend location.
///
/// It consumes the [events](crate::agent::Agent::take_events) of the `tofu` commands that it runs.
/// Threads can work on different modules and workspaces at once, unless a migration uses a `method`
/// block that the module itself declares.
pub struct Module<'a> {
    pub(crate) runner: Runner<'a>,
    pub(crate) location: Location,
    pub(crate) launch: Launch,
    pub(crate) lock_timeout: Duration,
    pub(crate) coverage: Coverage,
    /// `None` if `tofu` runs in the module itself.
    pub(super) scratch: Option<Scratch>,
    /// Empty unless `tofu` reads the real module's files.
    variables: Arc<Variables>,
    /// Why the backend lacks the credentials and options that `tofu init` saved.
    unconfirmed: Option<Message>,
    /// The workspaces that have turned out to have no state. `None` unless that could be a gap.
    empty: Mutex<Option<BTreeSet<String>>>,
}

/// Which other states a command covers, seen from one of them.
#[derive(Clone, Copy, Default)]
pub(crate) struct Coverage {
    pub(crate) has_other_locations: bool,
    /// Those of the same location.
    pub(crate) has_other_workspaces: bool,
}

/// The result of `tofu workspace list`.
struct WorkspaceList {
    names: Vec<String>,
    /// Whether the bucket refused to list any others.
    is_denied: bool,
}

impl<'a> Module<'a> {
    pub(crate) fn at(runner: Runner<'a>, location: Location, launch: Launch) -> Result<Self> {
        let site = &location.site;
        if site.backend.receives_plaintext() {
            let kind = site.backend.kind.clone();
            return Err(UnitError::PlaintextBackend { kind }.into());
        }

        let scratch = if migration_needs_module(&runner, &site.working) {
            None
        } else {
            Some(Scratch::new(site)?)
        };
        let mut module = Self {
            scratch,
            variables: Arc::default(),
            unconfirmed: None,
            empty: Mutex::default(),
            lock_timeout: Duration::from_secs(60),
            coverage: Coverage::default(),
            runner,
            location,
            launch,
        };
        module.register();
        if module.runs_in_place() {
            module.variables = Arc::new(Variables::of(&module)?);
        }

        if module.location.may_be_stale {
            module.confirm_saved_backend()?;
        }
        if let Some(backend) = module.location.with_saved.take()
            && !module.runs_in_place()
        {
            // A given value, such as a new token, makes the saved settings outdated.
            let confirmed =
                Variables::of(&module).and_then(|given| module.open_saved_backend(&given));
            let Err(error) = confirmed else {
                let mut location = module.location.clone();
                location.site.backend = backend;
                return Self::at(module.runner.clone(), location, module.launch.clone());
            };
            // The environment may have credentials that work.
            module.unconfirmed = Some(message!(
                "keyhost did not use the backend settings that `tofu init` saved in {}",
                module_name(module.location.site.source()),
                cause = error
            ));
        }

        match module.initialize() {
            // A module is initialized for one location at a time. An earlier run may have migrated
            // this one, which then needs only keyhost's own keys.
            Err(Error::Tofu(TofuError::NotInitialized))
                if matches!(module.runner.migration, Migration::From(_)) =>
            {
                let runner = Runner {
                    migration: Migration::None,
                    has_dropped_migration: true,
                    ..module.runner.clone()
                };
                Self::at(runner, module.location.clone(), module.launch.clone())
            }
            result => result.map(|()| module),
        }
    }

    /// A module with the same keys and methods, and an empty local backend in a temporary
    /// directory.
    pub(crate) fn with_temporary_backend(&self) -> Result<Self> {
        let mut site = self.location.site.clone();
        let scratch = if self.runs_in_place() {
            Scratch::mirror(&site)?
        } else {
            Scratch::without_backend(&site.working)?
        };
        site.backend = Backend::implicit(&scratch.module());

        let module = Self {
            runner: self.runner.clone(),
            location: Location::new(site),
            launch: self.launch.clone(),
            lock_timeout: self.lock_timeout,
            coverage: self.coverage,
            scratch: Some(scratch),
            variables: self.variables.clone(),
            unconfirmed: None,
            empty: Mutex::default(),
        };
        module.register();

        if let Some(mirror) = &module.scratch
            && mirror.is_mirror
        {
            module.initialize()?;
            let site = &module.location.site;
            let data_directory = self.launch.environment.data_directory(&site.working);
            mirror
                .link_child_modules(&data_directory)
                .map_err(TofuError::temporary)?;
        }
        Ok(module)
    }

    /// Tells the agent which location a `tofu` in this module's directory works on.
    fn register(&self) {
        let sites = &self.runner.agent().resolver.scratch;
        lock(sites).insert(self.directory(), self.location.site.clone());
    }

    pub(crate) fn is_neighbour(&self) -> bool {
        neighbour::is_neighbouring_site(&self.runner.agent().resolver.lookup, &self.location.site)
    }

    /// Whether `tofu` runs in the real module.
    pub(crate) fn runs_in_place(&self) -> bool {
        self.scratch.is_none()
    }

    /// Whether `tofu` reads the real module's files, there or in a mirror.
    pub(crate) fn has_module_code(&self) -> bool {
        self.scratch
            .as_ref()
            .is_none_or(|scratch| scratch.is_mirror)
    }

    /// Sets how long [`Module::status`] waits for the lock in a backend that locks a state even for
    /// reading. The default is one minute.
    #[must_use]
    pub fn lock_timeout(mut self, timeout: Duration) -> Self {
        self.lock_timeout = timeout;
        self
    }

    /// Fails if the `backend` block has changed since `tofu init`. Only `tofu` can detect that, so
    /// this runs `tofu workspace list` in the module.
    fn confirm_saved_backend(&self) -> Result<()> {
        // The module's own values come first, because `tofu init` may not have had keyhost's.
        let result = self.open_saved_backend(&self.variables);
        if result.is_ok() || self.runs_in_place() {
            return result;
        }
        self.open_saved_backend(&Variables::of(self)?)
    }

    fn open_saved_backend(&self, variables: &Variables) -> Result<()> {
        let site = &self.location.site;
        let workspace = workspace::DEFAULT;
        let mut command = self.command_in(None, workspace, self.read_only())?;
        command.args(LIST_WORKSPACES).args(variables.option());

        let list = process::run(&mut command, Stdio::null())?.redacting(&variables.secrets);
        self.take_refusals(&site.working, workspace)?;

        if list.failed_with(NOT_INITIALIZED) {
            let location = site.backend.describe(workspace, &self.launch.environment);
            return Err(UnitError::StaleBackend { location }.into());
        }
        if list.succeeded || list.failed_with(NO_WORKSPACES) || list.failed_with_any(&NO_PROVIDERS)
        {
            return Ok(());
        }
        Err(list
            .error("tofu failed to confirm the module's backend")
            .into())
    }

    /// Keeps a failed read from counting as "no state", because a server may hide a state from a
    /// client that lacks the saved credentials. A backend that lists other workspaces does not.
    fn check_failed_read(&self, read: &Observed) -> Result<()> {
        let Some(unconfirmed) = &self.unconfirmed else {
            return Ok(());
        };
        if read.reached_agent() || read.has_unencrypted_state() {
            return Ok(());
        }
        if !read.has_no_state() {
            self.warn_if_unconfirmed();
            return Ok(());
        }

        let listed = self.ask_for_workspaces()?;
        if listed.is_some_and(|list| list.names.len() > 1) {
            return Ok(());
        }
        let cause = unconfirmed.clone().or_help(Some(
            "give keyhost the module's variables with --var-file, and check that `keyhost exec -- tofu init` works there",
        ));
        Err(TofuError::failed("cannot tell whether the state exists", cause).into())
    }

    fn warn_if_unconfirmed(&self) {
        if let Some(unconfirmed) = &self.unconfirmed {
            self.runner.agent().warn_once(&unconfirmed.to_string());
        }
    }

    fn initialize(&self) -> Result<()> {
        let Some(scratch) = &self.scratch else {
            return self.initialize_in_place();
        };

        let mut command = self.backend_command(&["init", "-no-color", "-get=false"])?;
        command.arg("-plugin-dir").arg(scratch.empty_directory());
        // The exit status is ignored: `tofu init` configures the backend, and then fails to read
        // the state if there is one.
        let init = self.run_for_backend(&mut command, Stdio::null())?;

        match scratch.saved_backend() {
            None => {
                self.warn_if_unconfirmed();
                warn_about_other_version(self);
                Err(init.error("tofu failed to configure the backend").into())
            }
            Some(saved) if scratch.is_mirror && !saved.covers(&self.location.site.backend) => {
                let cause = message!(
                    "an override file of the module, or a wrapper of tofu, replaces the temporary backend",
                    help = "rename that file, so that it sorts before {OVERRIDE_FILE}, or set KEYHOST_TOFU to the real tofu"
                );
                Err(TofuError::failed("cannot rewrite a copy of the state", cause).into())
            }
            Some(saved) => self.check_backend(&saved),
        }
    }

    fn initialize_in_place(&self) -> Result<()> {
        let site = &self.location.site;
        if site
            .backend
            .covers(&Backend::current(&self.launch.environment, &site.working))
        {
            return Ok(());
        }

        let arguments = self.launch.init.as_ref().ok_or(TofuError::NotInitialized)?;
        let arguments: Vec<_> = arguments.arguments().iter().map(String::as_str).collect();
        let mut command = self.command(workspace::DEFAULT, &self.read_only(), &arguments)?;
        let init = self.run_for_backend(&mut command, Stdio::null())?;
        if !init.succeeded {
            return Err(init.error("tofu failed to initialize the unit").into());
        }

        self.check_backend(&Backend::current(&self.launch.environment, &site.working))
    }

    /// Fails unless `tofu init` saved this location. A wrapper may add settings, such as
    /// credentials, because it adds them to the user's commands too.
    fn check_backend(&self, saved: &Backend) -> Result<()> {
        if !self.location.site.backend.is_part_of(saved) {
            return Err(self.overridden("the backend, perhaps with TF_CLI_ARGS_init"));
        }
        Ok(())
    }

    /// Runs a command that was prepared for the default workspace, but needs no state.
    fn run_for_backend(&self, command: &mut Command, stdout: Stdio) -> Result<Finished> {
        let finished = process::run(command, stdout)?.redacting(self.secrets());
        self.take_refusals(&self.directory(), workspace::DEFAULT)?;
        Ok(finished)
    }

    /// What the agent refused the last command. Fails if that command was about to use another
    /// state, in which case its result means nothing.
    fn take_refusals(&self, directory: &Path, workspace: &str) -> Result<Refusals> {
        let refusals = self
            .runner
            .agent()
            .journal
            .take_refusals(directory, workspace);
        let Some(overridden) = &refusals.overridden else {
            return Ok(refusals);
        };

        if let Some(scratch) = &self.scratch {
            scratch.remove_plugin_path(&overridden.data_directory);
        }
        Err(self.overridden(overridden.setting))
    }

    fn overridden(&self, setting: &str) -> Error {
        let cause = message!(
            "{} is a wrapper that overrides {setting}",
            shown_text::path(self.launch.program.as_ref()),
            help = "set KEYHOST_TOFU (for Terragrunt, also TG_TF_PATH) to the real program, such as the result of `mise which tofu`"
        );
        TofuError::failed("cannot make tofu use the intended state", cause).into()
    }

    /// The backend's type and the location of a workspace's state in it, without credentials.
    pub fn location(&self, workspace: &str) -> String {
        let backend = &self.location.site.backend;
        backend.describe(workspace, &self.launch.environment)
    }

    /// The setting that would turn on state locking, if locking is known to be off in this backend.
    pub fn missing_lock_setting(&self) -> Option<&'static str> {
        let backend = &self.location.site.backend;
        backend.missing_lock_setting(&self.launch.environment)
    }

    /// The local backups and copies of states that are not encrypted.
    pub fn unencrypted_backups(&self) -> Vec<PathBuf> {
        self.location.site.unencrypted_backups()
    }

    pub(crate) fn unit(&self, workspace: &str) -> Result<Unit> {
        let resolver = &self.runner.agent().resolver;
        resolver.resolve_site(&resolver.lookup, self.location.site.clone(), workspace)
    }

    /// The settings for reading only: `tofu` decrypts with the configured methods and those of the
    /// runner's migration, and every write fails.
    pub(crate) fn read_only(&self) -> Encryption {
        self.encryption(Access::ReadOnly, self.runner.migration.clone())
    }

    pub(crate) fn encryption(&self, access: Access, migration: Migration) -> Encryption {
        self.runner
            .encryption
            .clone()
            .access(access)
            .migration(migration)
    }

    /// The secret variables of the module's commands.
    pub(crate) fn secrets(&self) -> &Redactions {
        &self.variables.secrets
    }

    /// The directory in which `tofu` runs.
    pub(crate) fn directory(&self) -> PathBuf {
        match &self.scratch {
            Some(scratch) => scratch.module(),
            None => self.location.site.working.clone(),
        }
    }

    /// A command that needs no state.
    fn backend_command(&self, arguments: &[&str]) -> Result<Command> {
        let mut command = self.scoped_command(
            workspace::DEFAULT,
            self.read_only(),
            Scope::Backend,
            arguments,
        )?;
        start_quickly(&mut command);
        Ok(command)
    }

    pub(crate) fn command(
        &self,
        workspace: &str,
        encryption: &Encryption,
        arguments: &[&str],
    ) -> Result<Command> {
        self.scoped_command(workspace, encryption.clone(), Scope::State, arguments)
    }

    /// Prepares a `tofu` command for a workspace. `scope` does not apply if `tofu` reads the real
    /// module's files, because they can refer to any target.
    fn scoped_command(
        &self,
        workspace: &str,
        mut encryption: Encryption,
        scope: Scope,
        arguments: &[&str],
    ) -> Result<Command> {
        if !self.has_module_code() {
            encryption.scope = scope;
        }
        let mut command = self.command_in(self.scratch.as_ref(), workspace, encryption)?;

        // Options have to follow the subcommand, and precede the operands.
        let words = arguments.iter().take_while(|word| !word.starts_with('-'));
        let (subcommand, rest) = arguments.split_at(words.count());
        command
            .args(subcommand)
            .args(self.variables.option())
            .args(rest);
        Ok(command)
    }

    /// A `tofu` without a subcommand, which works in `scratch` or else in the real module.
    fn command_in(
        &self,
        scratch: Option<&Scratch>,
        workspace: &str,
        mut encryption: Encryption,
    ) -> Result<Command> {
        let unit = self.unit(workspace)?;
        let working = &unit.site.working;
        let environment = &self.launch.environment;

        let (directory, data_directory) = match scratch {
            Some(scratch) => (scratch.module(), scratch.data_directory()),
            None => (working.clone(), environment.data_directory(working)),
        };
        encryption.expected = Some(Box::new(Expected {
            directory: directory.into(),
            data_directory: data_directory.into(),
            workspace: workspace.to_owned(),
            has_state: encryption.scope != Scope::Backend,
        }));

        let code_directory = match scratch {
            Some(scratch) if !scratch.is_mirror => scratch.module(),
            _ => working.clone(),
        };
        let mut command = command::tofu(&self.launch.program, environment, working, scratch);
        self.runner
            .connect_to_agent(&mut command, &encryption, &unit, &code_directory)?;
        command.env("TF_WORKSPACE", workspace);
        Ok(command)
    }

    /// The names of all workspaces: those that the backend lists, and those that the `states` block
    /// declares.
    ///
    /// # Errors
    /// If the backend cannot be reached.
    pub fn workspaces(&self) -> Result<Vec<String>> {
        let (names, gap) = self.list_workspaces()?;
        if let Some(gap) = gap {
            self.runner.agent().warn_once(&gap.to_string());
        }
        Ok(names)
    }

    /// Like [`Module::workspaces`], but returns the gap of an incomplete list or an absent state.
    pub(crate) fn list_workspaces(&self) -> Result<(Vec<String>, Option<Gap>)> {
        let default = vec![workspace::DEFAULT.to_owned()];
        let directory = self.location.site.backend.workspace_directory();
        let listing = match directory.map(Path::try_exists) {
            // The local backend's other workspaces are entries of that directory.
            Some(Ok(false)) => Some(WorkspaceList {
                names: default.clone(),
                is_denied: false,
            }),
            _ => self.ask_for_workspaces()?,
        };
        let Some(list) = listing else {
            self.expect_state();
            return Ok((default, self.location.gap.clone()));
        };

        // A remote backend lists another workspace only if that has a state.
        if directory.is_some() || list.names.len() == 1 && !list.is_denied {
            self.expect_state();
        }

        let mut names = list.names;
        for name in self.unlisted_workspaces() {
            if !names.contains(&name) {
                names.push(name);
            }
        }

        let gap = if list.is_denied && self.location.workspaces.is_empty() {
            Some(Gap::new(
                self.location.site.source(),
                Sign::UnlistedWorkspaces,
            ))
        } else {
            self.location.gap.clone()
        };
        Ok((names, gap))
    }

    /// A declared location should have a state. A missing local state has a gap of its own, unless a
    /// wildcard explains it.
    fn expect_state(&self) {
        let location = &self.location;
        if location.has_wildcard || location.is_declared && !location.site.backend.is_local() {
            *lock(&self.empty) = Some(BTreeSet::new());
        }
    }

    /// Records that a workspace has no state.
    pub(crate) fn note_empty(&self, workspace: &str) {
        if let Some(empty) = &mut *lock(&self.empty) {
            empty.insert(workspace.to_owned());
        }
    }

    /// Returns a gap, only once, if none of the `workspaces` that a command covers has the state that
    /// a declared location should have.
    pub(crate) fn take_empty_gap(&self, workspaces: &[String]) -> Option<Gap> {
        let first = workspaces.first()?;
        lock(&self.empty).take_if(|empty| workspaces.iter().all(|name| empty.contains(name)))?;

        let sign = Sign::EmptyLocation {
            location: self.location(first),
            has_wildcard: self.location.has_wildcard,
        };
        Some(Gap::new(self.location.site.source(), sign))
    }

    /// Returns `None` if the backend does not support workspaces.
    fn ask_for_workspaces(&self) -> Result<Option<WorkspaceList>> {
        let known = &self.runner.agent().without_workspaces;
        let backend_type = self.backend_type();
        if lock(known).contains(&backend_type) {
            return Ok(None);
        }

        let mut command = self.backend_command(&LIST_WORKSPACES)?;
        let log = match &self.scratch {
            Some(scratch) if self.location.site.backend.kind == "s3" => Some(scratch.log()),
            _ => None,
        };
        if let Some(path) = &log {
            command.env("TF_LOG", "debug").env("TF_LOG_PATH", path);
        }

        let list = self.run_for_backend(&mut command, Stdio::piped())?;
        if list.failed_with(NO_WORKSPACES) {
            lock(known).insert(backend_type);
            return Ok(None);
        }

        let names = messages::workspaces(&String::from_utf8_lossy(&list.stdout));
        if !list.succeeded || names.is_empty() {
            self.warn_if_unconfirmed();
            return Err(list.error("tofu failed to list the workspaces").into());
        }

        let log = log.and_then(|path| fs::read(path).ok()).unwrap_or_default();
        let is_denied = memmem::find(&log, LISTING_DENIED.as_bytes()).is_some();
        Ok(Some(WorkspaceList { names, is_denied }))
    }

    fn backend_type(&self) -> BackendType {
        let backend = &self.location.site.backend;
        BackendType {
            program: self.launch.program.clone(),
            kind: backend.kind.clone(),
            settings: backend.settings.keys().cloned().collect(),
        }
    }

    /// The workspaces that may have a state although the backend does not list them.
    pub(crate) fn unlisted_workspaces(&self) -> Vec<String> {
        let site = &self.location.site;
        let selected = self.launch.environment.workspace(&site.working);

        let mut names = self.location.workspaces.clone();
        if site.backend.kind == "s3" && selected != workspace::DEFAULT {
            names.push(selected);
        }
        names
    }

    /// Reads a state without writing it. Fails if it is damaged.
    pub(crate) fn read(&self, workspace: &str, encryption: &Encryption) -> Result<Observed> {
        let read = self.observe(
            workspace,
            encryption,
            &["state", "list", "-no-color"],
            self.lock_timeout,
        )?;
        // The holder of a lock may be in the middle of a write.
        if read.process.succeeded || read.reached_agent() || read.process.was_locked() {
            return Ok(read);
        }

        let damage = match self.location.site.backend.state_path(workspace) {
            Some(path) => damage::of_file(&path),
            None => damage::in_backend(&read.process),
        };
        match damage {
            Some(damage) => Err(TofuError::failed("tofu failed to read the state", damage).into()),
            None => Ok(read),
        }
    }

    /// The result of `tofu output -json`.
    pub(super) fn outputs(&self, workspace: &str) -> Result<Zeroizing<Vec<u8>>> {
        let read = self.observe(
            workspace,
            &self.read_only(),
            &["output", "-json", "-no-color"],
            self.lock_timeout,
        )?;

        if read.process.succeeded {
            return Ok(read.process.stdout);
        }
        if read.has_no_state() {
            return Ok(b"{}".to_vec().into());
        }
        Err(read
            .error("tofu failed to read the outputs of a dependency")
            .into())
    }

    pub(crate) fn observe(
        &self,
        workspace: &str,
        encryption: &Encryption,
        arguments: &[&str],
        lock_timeout: Duration,
    ) -> Result<Observed> {
        let process = self.run_with_retries(workspace, encryption, arguments, lock_timeout)?;
        if process.printed(UNLOCK_FAILED) {
            self.warn_about_lock(workspace);
        }

        let mut observed = Observed {
            process: process.redacting(self.secrets()),
            has_other_method: matches!(
                encryption.migration.method(),
                Some(OtherMethod::OpenTofu | OtherMethod::Module(_))
            ),
            stored: StoredMetadata::new(),
            method: None,
            failure: None,
            instead_of_migration: None,
            refusals: self.take_refusals(&self.directory(), workspace)?,
        };

        let journal = &self.runner.agent().journal;
        for event in journal.take_events_of(&self.directory(), workspace) {
            if event.target != TargetName::State {
                continue;
            }
            match event.kind {
                EventKind::Stored(metadata) if !metadata.is_empty() => observed.stored = metadata,
                EventKind::Decrypted {
                    method, is_current, ..
                } => {
                    observed.method = Some((method, is_current));
                }
                EventKind::Failed(reason) => observed.failure = Some(reason),
                _ => {}
            }
        }

        let is_unreadable = observed.failure.is_some() || observed.has_unencrypted_state();
        if self.runner.has_dropped_migration && is_unreadable {
            return Err(TofuError::NotInitialized.into());
        }

        if !observed.process.succeeded {
            self.check_failed_read(&observed)?;
        }
        if observed.has_unencrypted_state() && self.is_neighbour() {
            observed.instead_of_migration = Some(neighbour::advice(self.location.site.source()));
        }
        Ok(observed)
    }

    fn warn_about_lock(&self, workspace: &str) {
        let warning = message!(
            "tofu could not release the lock on the state in {}",
            self.location(workspace),
            help = "if the next plan in {} reports that lock, pass its ID to `keyhost exec -- tofu force-unlock`",
            module_name(self.location.site.source())
        );
        self.runner.agent().warn_once(&warning.to_string());
    }

    /// Runs a command, and repeats it after an interrupt or while the workspace is locked. The
    /// journal then has only the events of the last attempt.
    fn run_with_retries(
        &self,
        workspace: &str,
        encryption: &Encryption,
        arguments: &[&str],
        lock_timeout: Duration,
    ) -> Result<Finished> {
        let mut command = self.command(workspace, encryption, arguments)?;
        if self
            .state_size(workspace)
            .is_some_and(|size| size <= SMALL_STATE)
        {
            start_quickly(&mut command);
        }

        let journal = &self.runner.agent().journal;
        let mut wait = LockWait::new(self, workspace, lock_timeout);
        let mut delay = FIRST_LOCK_DELAY;
        let mut is_repeated = false;
        loop {
            journal.take_events_of(&self.directory(), workspace);
            self.take_refusals(&self.directory(), workspace)?;

            // Other commands may write the state, and a broken pipe could kill them midway if this
            // process died first.
            let stdout = match arguments {
                ["output", ..] | ["state", "pull", ..] => Stdio::piped(),
                _ => Stdio::null(),
            };
            let process = process::run(&mut command, stdout)?;

            // Ctrl-C reaches the whole process group, but work on a state that has already begun
            // must finish, so an interrupted command is retried once. A separate process group is
            // not an option, because `tofu` could not prompt for a backend's credentials there.
            if process.was_interrupted() && !is_repeated {
                is_repeated = true;
                continue;
            }

            if !process.was_locked() || !wait.pause(delay) {
                return Ok(process);
            }
            delay = (delay * 2).min(MAXIMUM_LOCK_DELAY);
        }
    }

    /// The size of a state, if it is a local file or the agent has already decrypted it.
    fn state_size(&self, workspace: &str) -> Option<u64> {
        if let Some(path) = self.location.site.backend.state_path(workspace) {
            return Some(fs::metadata(path).ok()?.len());
        }

        let activity = lock(&self.runner.agent().journal.activity);
        activity
            .get(&(self.directory(), workspace.to_owned()))?
            .state_size
    }

    /// Fails if the program has run in a workspace without calling the agent.
    pub(crate) fn require_key_request(&self, workspace: &str) -> Result<()> {
        let key = (self.directory(), workspace.to_owned());
        if !lock(&self.runner.agent().journal.activity).contains_key(&key) {
            let program = shown_text::path(self.launch.program.as_ref());
            return Err(TofuError::NoKeyRequested(program).into());
        }
        Ok(())
    }
}

impl Drop for Module<'_> {
    fn drop(&mut self) {
        let agent = self.runner.agent();
        let directory = self.directory();
        lock(&agent.resolver.scratch).remove(&directory);
        if self.scratch.is_some() {
            agent.journal.forget(&directory);
        }
    }
}

/// Whether the migration's method refers to variables or files that a scratch module lacks.
fn migration_needs_module(runner: &Runner<'_>, module: &Path) -> bool {
    let Some(OtherMethod::Module(address)) = runner.migration.method() else {
        return false;
    };
    Outline::read(module, &Inputs::default())
        .methods
        .contains(address)
        || encryption_needs_module(&runner.agent().environment().inputs())
}
