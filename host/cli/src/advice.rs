//! What a suggested command must repeat from the running one, in order to act on the same keys and
//! states.
//!
//! Messages contain plain commands, such as `keyhost rekey`. [`crate::stderr`] completes those in
//! the advice of errors and warnings. Any other output goes through [`Advice::complete`].

mod command;

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use keyhost::team::{Selector, TeamKey};
use keyhost::tofu::diagnosis::Finding;
use keyhost::tofu::{Invocation, Module, program};
use keyhost::unit;
use keyhost_config::inputs::OWN_PREFIX;
use keyhost_config::lookup::relative_to;
use keyhost_config::{Config, workspace};
use serde::{Deserialize, Serialize};

use crate::cli::team::TeamCommand;
use crate::cli::values::method_name;
use crate::cli::{Cli, Command, Exec, Modules, Rekey, Status};
use crate::{files, global};

/// The environment variable in which `exec` passes on its [`Advice`], as JSON.
const VARIABLE: &str = "KEYHOST_RUN_ADVICE";

const WORKSPACE: &str = "TF_WORKSPACE";

static CURRENT: LazyLock<Mutex<Advice>> =
    LazyLock::new(|| Mutex::new(inherited().unwrap_or_default()));

/// The options of suggested commands. It holds no value that may be secret.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Advice {
    /// The working directory, in which the other paths start.
    base: PathBuf,
    /// The absolute directory that commands must run in, if it is another one.
    entered: Option<PathBuf>,
    /// The module that the message is about, which may have its own configuration.
    module: Option<PathBuf>,
    environment: BTreeMap<String, String>,
    is_workspace_unknown: bool,
    config: Option<PathBuf>,
    is_config_from_environment: bool,
    /// The `--var` options. A value is absent until a configuration shows that it is public.
    variables: BTreeMap<String, Option<String>>,
    /// Which of those each configuration declares, by its absolute directory.
    declared: BTreeMap<PathBuf, BTreeSet<String>>,
    /// `None` stands for a pipe.
    var_files: Vec<Option<PathBuf>>,
    key: Option<String>,
    helper: Option<String>,
    key_file: Option<PathBuf>,
    directories: Vec<PathBuf>,
    tofu: Option<PathBuf>,
    chdir: Option<PathBuf>,
    migrate_from: Option<String>,
    /// Options of `exec` that only another `exec` repeats, as shell text.
    exec_options: Vec<String>,
    /// The ephemeral resources of `exec` and the options that pass their values, as shell text.
    leases: Option<String>,
    enclosing: Option<Box<Self>>,
}

/// The advice for the running command.
pub(crate) fn current() -> Advice {
    lock().clone()
}

/// Records the running command.
pub(crate) fn start(Cli { global, command }: &Cli) {
    let enclosing = inherited();
    // The user did not type these commands, so they speak for the `exec` that is above them.
    match command {
        Command::External(it) if it.keyhost_call.is_some() || enclosing.is_some() => return,
        Command::Exec(exec) if exec.keep => return,
        _ => {}
    }
    let mut advice = Advice {
        config: global.named_config(),
        is_config_from_environment: global.named_config() != global.config,
        ..Advice::plain()
    };
    if let Some(outer) = enclosing {
        let rebase = |file: &PathBuf| outer.path_from(&advice.base, file);
        let files = outer
            .var_files
            .iter()
            .filter(|_| global.var_file.is_empty());
        advice.var_files = files.map(|it| it.as_ref().map(rebase)).collect();
        advice.variables.clone_from(&outer.variables);
        advice.environment.clone_from(&outer.environment);
        advice
            .environment
            .retain(|name, _| name.starts_with(OWN_PREFIX));
        advice.enclosing = Some(Box::new(outer));
    }
    for name in ["TF_DATA_DIR", WORKSPACE] {
        let value = env::var(name).ok().filter(|it| !it.is_empty());
        advice.environment.extend(value.map(|it| (name.into(), it)));
    }
    let given = global.var.iter().flat_map(|text| global::variable(text));
    advice.variables.extend(given.map(|(name, _)| (name, None)));
    let files = global.var_file.iter();
    advice
        .var_files
        .extend(files.map(|it| (!is_pipe(it)).then(|| it.clone())));
    match command {
        Command::Team(team) => {
            advice.key = team.key.as_ref().map(ToString::to_string);
            if let TeamCommand::Retire(retire) = &team.command {
                advice.directories.clone_from(&retire.directories);
            }
        }
        Command::Credentials(command) => advice.helper.clone_from(&command.helper),
        Command::Status(Status { modules, .. }) | Command::Rekey(Rekey { modules, .. }) => {
            advice.add_modules(modules);
        }
        Command::Exec(exec) => advice.add_exec(exec, global.allow_retired),
        _ => {}
    }
    *lock() = advice;
}

/// Records which variables a configuration declares, and the values that are public in it.
/// `options` are the arguments of `--var`.
pub(crate) fn add_config(config: &Config, options: &[String]) {
    let mut advice = lock();
    for (name, value) in BTreeMap::from_iter(options.iter().flat_map(|it| global::variable(it))) {
        if config.is_public(&name, &value) {
            advice.variables.insert(name, Some(value));
        }
    }
    for (key, value) in env::vars_os() {
        if let Some((key, value)) = key.to_str().zip(value.to_str())
            && let Some(name) = key.strip_prefix(OWN_PREFIX).or(key.strip_prefix("TF_VAR_"))
            && config.is_public(name, value)
        {
            advice.environment.insert(key.into(), value.into());
        }
    }
    if !advice.variables.is_empty() {
        let names = advice.variables.keys().filter(|it| config.has_variable(it));
        let names = names.cloned().collect();
        advice.declared.insert(resolve(config.directory()), names);
    }
}

/// Lets the keyhost processes below a command repeat this one's options.
pub(crate) fn pass_on(command: &mut std::process::Command) {
    let advice = Some(current()).filter(|it| *it != Advice::plain());
    let text = advice.and_then(|it| serde_json::to_string(&it).ok());
    command.envs(text.map(|text| (VARIABLE, text)));
}

impl Advice {
    /// For the team key file that is configured for a state.
    pub(crate) fn for_state(self, module: &Module<'_>, workspace: &str) -> Self {
        match module.key_selector(workspace) {
            Some(key) => self.select(&key),
            None => self,
        }
    }

    /// For a team key file, which may belong to another configuration.
    pub(crate) fn select(mut self, key: &Selector) -> Self {
        let found = unit::find_state_config(Path::new(""), Some(crate::commands::team::PROVIDER));
        let found = found.ok().flatten().map(|path| resolve(&path));
        // `--config` would apply the configuration to the modules of every other one too.
        if self.config.is_none() && found != Some(resolve(&key.config)) {
            self = self.enter(files::parent(&key.config));
        }
        self.key = key.key.as_ref().map(ToString::to_string);
        if let Some(name) = &key.workspace {
            self.environment.insert(WORKSPACE.into(), name.clone());
        } else if key.varies {
            let here = self.here().to_owned();
            self = self.in_workspace(&here, workspace::DEFAULT);
        }
        // A location's files override `--var`, but would not do so as `--var-file`.
        self.variables
            .retain(|name, _| !key.overridden.contains(name));
        let files = key.var_files.iter();
        let files = files.map(|it| Some(relative_to(&self.base, &resolve(it))));
        self.var_files.extend(files);
        self
    }

    /// For all states that have a key of `config`.
    pub(crate) fn covering(mut self, config: &Path, key: Option<&TeamKey<'_>>) -> Self {
        let (directory, is_found) = (files::parent(config), self.config.is_none());
        if is_found {
            let top = resolve(directory);
            let users = key
                .into_iter()
                .flat_map(TeamKey::other_users)
                .map(files::parent);
            let outside = users.filter(|it| !it.starts_with(&top));
            self.directories = vec![directory.to_owned()];
            self.directories
                .extend(outside.map(|it| relative_to(&self.base, it)));
        }
        // This user may not be able to decrypt the states that have other keys.
        let has_others = || self.directories.len() > 1 || unit::has_nested_config(directory);
        let key = key.filter(|it| it.varies() || is_found && has_others());
        self.key_file = key.map(|it| it.path().to_owned());
        self
    }

    /// For the states in these directories.
    pub(crate) fn searching(mut self, directories: &[PathBuf]) -> Self {
        self.directories = directories.to_vec();
        self
    }

    /// For the module beside `config`, where `tofu` has to run.
    pub(crate) fn beside(mut self, config: &Path) -> Self {
        self.config = self.config.and(Some(config.to_owned()));
        self.enter(files::parent(config))
    }

    /// For a message about one of several modules, or about its state in `workspace`.
    pub(crate) fn about(mut self, module: &Path, workspace: Option<&str>) -> Self {
        self.module = Some(module.to_owned());
        self.chdir = self.module.clone().filter(|it| it != Path::new("."));
        match workspace {
            Some(name) => self.in_workspace(module, name),
            None => self,
        }
    }

    /// For a workspace of `module`.
    pub(crate) fn in_workspace(mut self, module: &Path, name: &str) -> Self {
        // With a named configuration, commands stay in the working directory.
        let stays = self.config.is_some() && workspace::chosen(&self.base) != name;
        if stays || workspace::chosen(module) != name {
            self.environment.insert(WORKSPACE.into(), name.into());
        }
        self
    }

    /// For a workspace that the user has to name.
    pub(crate) fn in_unknown_workspace(mut self) -> Self {
        self.is_workspace_unknown = true;
        self.environment.remove(WORKSPACE);
        self
    }

    /// The message for a finding. A command that needs a module's key runs in that module.
    pub(crate) fn describe(mut self, finding: &Finding) -> String {
        match finding {
            Finding::ErroredState(module)
                if self.config.is_none() && config_of(module).is_some() =>
            {
                self = self.enter(module);
            }
            Finding::UnencryptedBackup(path) if self.has_other_config(files::parent(path)) => {
                self = self.enter(files::parent(path));
            }
            _ => {}
        }
        self.complete_help(&finding.plain_message(self.entered.is_some(), files::in_shell))
    }

    fn plain() -> Self {
        Self {
            base: resolve(Path::new("")),
            ..Self::default()
        }
    }

    fn add_modules(&mut self, modules: &Modules) {
        self.directories.clone_from(&modules.directories);
        self.key_file.clone_from(&modules.key_file);
        self.tofu = modules.tofu.as_ref().map(PathBuf::from);
        self.migrate_from = modules
            .migrate_from
            .as_ref()
            .map(|it| method_name(it).into());
    }

    fn add_exec(&mut self, exec: &Exec, allows_retired: bool) {
        let invocation = Invocation::new(&exec.command);
        let program = exec
            .command
            .first()
            .filter(|it| invocation.is_tofu() && *it != "tofu");
        // The shim names the program that `tofu` leads to anyway.
        let program = program.filter(|it| program::real("tofu".as_ref()).as_ref() != Some(it));
        self.tofu = program.map(PathBuf::from);
        self.chdir = Some(invocation.directory).filter(|it| !it.as_os_str().is_empty());
        self.module.clone_from(&self.chdir);
        self.directories.extend(self.chdir.clone());
        self.migrate_from = exec.migrate_from.as_ref().map(|it| method_name(it).into());
        let options = [
            exec.migrate_to
                .as_ref()
                .map(|it| format!("--migrate-to {}", method_name(it))),
            allows_retired.then(|| "--allow-retired".into()),
            exec.keep_env.then(|| "--keep-env".into()),
        ];
        self.exec_options.extend(options.into_iter().flatten());
        let mut words = Vec::from_iter(exec.addresses.iter().map(ToString::to_string));
        for (name, output) in &exec.env {
            words.extend([
                "--env".into(),
                files::in_shell(format!("{name}={output}").as_ref()),
            ]);
        }
        words.extend(exec.file_descriptor.then(|| "--file-descriptor".into()));
        self.leases = (!exec.addresses.is_empty()).then(|| words.join(" "));
    }

    fn enter(mut self, directory: &Path) -> Self {
        self.entered = Some(resolve(&self.base.join(directory))).filter(|it| *it != self.base);
        self
    }

    fn here(&self) -> &Path {
        self.entered.as_ref().unwrap_or(&self.base)
    }

    /// Whether a command would find another configuration if it ran in `directory`.
    fn has_other_config(&self, directory: &Path) -> bool {
        self.config.is_none() && config_of(&self.base.join(directory)) != config_of(&self.base)
    }
}

fn lock() -> MutexGuard<'static, Advice> {
    CURRENT.lock().unwrap_or_else(PoisonError::into_inner)
}

fn inherited() -> Option<Advice> {
    serde_json::from_str(&env::var(VARIABLE).ok()?).ok()
}

fn config_of(directory: &Path) -> Option<PathBuf> {
    Some(locate(&unit::find_config(directory).ok()??))
}

/// Whether another command could not read the same contents from `path`.
fn is_pipe(path: &Path) -> bool {
    let streams = ["/dev/fd", "/dev/stdin", "/proc/self"];
    streams.iter().any(|it| path.starts_with(it))
        || path
            .metadata()
            .is_ok_and(|it| !it.is_file() && !it.is_dir())
}

fn resolve(path: &Path) -> PathBuf {
    let resolved = Path::new(".").join(path).canonicalize();
    resolved.unwrap_or_else(|_| path.to_owned())
}

/// Like [`resolve`], but keeps a final link, which is a configuration or program of its own.
fn locate(path: &Path) -> PathBuf {
    match path.file_name().filter(|_| !path.is_dir()) {
        Some(name) => resolve(files::parent(path)).join(name),
        None => resolve(path),
    }
}
