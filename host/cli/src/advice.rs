//! What a suggested command must repeat from the running one, in order to act on the same keys and
//! states.
//!
//! Messages contain plain commands, such as `keyhost rekey`. [`crate::stderr`] completes those in
//! the advice of errors and warnings. Any other output goes through [`Advice::complete`].

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use clap::CommandFactory;
use keyhost::team::{Selector, TeamKey};
use keyhost::tofu::diagnosis::Finding;
use keyhost::tofu::{Invocation, Module, program};
use keyhost::unit;
use keyhost_config::inputs::OWN_PREFIX;
use keyhost_config::lookup::relative_to;
use keyhost_config::paths::{canonical, identity};
use keyhost_config::{Config, workspace};
use keyhost_secrets::message::help_line;
use serde::{Deserialize, Serialize};

use crate::cli::help::affects;
use crate::cli::team::{PROVIDER, TeamCommand};
use crate::cli::values::{method_name, variable};
use crate::cli::{Cli, Command, Exec, Modules, Rekey, Status};
use crate::operands::{in_shell, is_standard_stream, parent};

/// The environment variable in which `exec` passes on its [`Advice`], as JSON.
const VARIABLE: &str = "KEYHOST_RUN_ADVICE";

const WORKSPACE: &str = "TF_WORKSPACE";

static CURRENT: LazyLock<Mutex<Advice>> =
    LazyLock::new(|| Mutex::new(inherited().unwrap_or_default()));

const PROGRAM: &str = "keyhost ";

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
    /// The environment variables that override a default with a value that cannot be repeated.
    #[serde(default)]
    required: BTreeSet<String>,
    /// The variables whose default may be another environment's, so that `rekey` must not use it.
    #[serde(default)]
    guessed: Vec<String>,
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
        advice.required.clone_from(&outer.required);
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
    let given = global.var.iter().flat_map(|text| variable(text));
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
    for (name, value) in BTreeMap::from_iter(options.iter().flat_map(|it| variable(it))) {
        if config.is_public(&name, &value) {
            advice.variables.insert(name, Some(value));
        }
    }
    for (key, value) in env::vars_os() {
        if let Some((key, value)) = key.to_str().zip(value.to_str())
            && let Some(name) = key.strip_prefix(OWN_PREFIX).or(key.strip_prefix("TF_VAR_"))
        {
            if config.is_public(name, value) {
                advice.environment.insert(key.into(), value.into());
            } else if config.has_key_default(name) && !value.is_empty() {
                advice.required.insert(key.into());
            }
        }
    }
    if !advice.variables.is_empty() {
        let names = advice.variables.keys().filter(|it| config.has_variable(it));
        let names = names.cloned().collect();
        advice.declared.insert(canonical(config.directory()), names);
    }
}

/// Makes a suggested `rekey` ask for the values of these variables.
pub(crate) fn add_guesses(names: Vec<String>) {
    lock().guessed = names;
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
        let found = unit::find_state_config(Path::new(""), Some(PROVIDER));
        let found = found.ok().flatten().map(|path| canonical(&path));
        // `--config` would apply the configuration to the modules of every other one too.
        if self.config.is_none() && found != Some(canonical(&key.config)) {
            self = self.enter(parent(&key.config));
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
        let files = files.map(|it| Some(relative_to(&self.base, &canonical(it))));
        self.var_files.extend(files);
        self
    }

    /// For all states that have a key of `config`.
    pub(crate) fn covering(mut self, config: &Path, key: Option<&TeamKey<'_>>) -> Self {
        let directory = parent(config);
        let is_found = self.config.is_none();
        if is_found {
            let top = canonical(directory);
            let users = key.into_iter().flat_map(TeamKey::other_users).map(parent);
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
        self.enter(parent(config))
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
            Finding::UnencryptedBackup(path) if self.has_other_config(parent(path)) => {
                self = self.enter(parent(path));
            }
            _ => {}
        }
        self.complete_help(&finding.plain_message(self.entered.is_some(), in_shell))
    }

    fn plain() -> Self {
        Self {
            base: canonical(Path::new("")),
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
                in_shell(format!("{name}={output}").as_ref()),
            ]);
        }
        words.extend(exec.file_descriptor.then(|| "--file-descriptor".into()));
        self.leases = (!exec.addresses.is_empty()).then(|| words.join(" "));
    }

    fn enter(mut self, directory: &Path) -> Self {
        self.entered = Some(canonical(&self.base.join(directory))).filter(|it| *it != self.base);
        self
    }

    fn here(&self) -> &Path {
        self.entered.as_ref().unwrap_or(&self.base)
    }

    /// Whether a command would find another configuration if it ran in `directory`.
    fn has_other_config(&self, directory: &Path) -> bool {
        self.config.is_none() && config_of(&self.base.join(directory)) != config_of(&self.base)
    }

    /// Completes each command that is in backquotes, or indented on a line of its own.
    pub(crate) fn complete(&self, text: &str) -> String {
        let complete = |line: &str| match line.strip_prefix("  ") {
            Some(rest) if rest.starts_with(PROGRAM) => format!("  {}", self.command(rest)),
            _ => self.complete_quoted(line),
        };
        Vec::from_iter(text.split('\n').map(complete)).join("\n")
    }

    /// Completes the commands in a message's advice. Its other lines only mention commands.
    pub(crate) fn complete_help(&self, text: &str) -> String {
        let complete = |line: &str| {
            if line.trim_start().starts_with(&help_line("")) {
                self.complete_quoted(line)
            } else {
                line.to_owned()
            }
        };
        Vec::from_iter(text.split('\n').map(complete)).join("\n")
    }

    fn complete_quoted(&self, line: &str) -> String {
        let parts = line
            .split('`')
            .enumerate()
            .map(|(index, part)| match index % 2 {
                1 => self.command(part),
                _ => part.to_owned(),
            });
        Vec::from_iter(parts).join("`")
    }

    /// Completes a command or a pipeline. One that is complete already stays as it is.
    pub(crate) fn command(&self, plain: &str) -> String {
        let Some(arguments) = plain.strip_prefix(PROGRAM).filter(|it| takes_options(it)) else {
            return plain.to_owned();
        };
        // These commands cannot be given a module.
        if let ("doctor" | "pin" | "pull" | "team", _) = split(arguments)
            && let (Some(module), None) = (&self.module, &self.entered)
            && self.base.join(module).is_dir()
            && self.has_other_config(module)
        {
            return self.clone().enter(module).pipeline(arguments);
        }
        self.pipeline(arguments)
    }

    fn pipeline(&self, arguments: &str) -> String {
        // Only a decrypted state is piped. In other commands, a `|` is part of a quoted name.
        let count = if arguments.starts_with("state decrypt ") {
            2
        } else {
            1
        };
        let commands = arguments
            .splitn(count, " | keyhost ")
            .map(|it| self.words(it).join(" "));
        let line = Vec::from_iter(commands).join(" | ");
        match &self.entered {
            Some(path) => format!("cd {} && {line}", operand(&relative_to(&self.base, path))),
            None => line,
        }
    }

    fn words(&self, arguments: &str) -> Vec<String> {
        let (name, rest) = split(arguments);
        let is_retire = arguments.starts_with("team retire");
        let searches = matches!(name, "rekey" | "status");
        let opens_leases = name == "exec" && !self.has_other_config(self.here());

        let environment = self.environment.iter();
        let mut words = Vec::from_iter(
            environment.map(|(name, it)| format!("{name}={}", in_shell(it.as_ref()))),
        );
        let required = self
            .required
            .iter()
            .filter(|name| !self.environment.contains_key(*name));
        words.extend(required.map(|name| format!("{name}={}", placeholder(name))));
        if self.is_workspace_unknown {
            words.push(format!("{WORKSPACE}={}", placeholder("FAILED_WORKSPACE")));
        }
        let config = self
            .config_word()
            .filter(|_| self.is_config_from_environment);
        words.extend(config.map(|it| format!("KEYHOST_CONFIG={it}")));
        let tofu = self.tofu_word().filter(|_| is_retire);
        words.extend(tofu.map(|it| format!("{}={it}", program::VARIABLE)));
        // The backend may need a leased password.
        if searches || is_retire || name == "exec" {
            let holder = if opens_leases {
                self.enclosing.as_deref()
            } else {
                Some(self)
            };
            words.extend(
                holder
                    .into_iter()
                    .flat_map(|it| it.lease_words(self.here())),
            );
        }
        // `rekey` and `status` also take the variables of the modules that they find.
        words.extend(self.program_words(|variable| {
            let is_for_module = !self.declared.values().any(|it| it.contains(variable));
            self.declares(variable) || searches && (self.entered.is_none() || is_for_module)
        }));
        let guessed = self.guessed.iter().filter(|_| name == "rekey");
        words.extend(guessed.map(|variable| {
            format!(
                "--var {variable}={}",
                placeholder(&format!("VALUE_OF_{variable}"))
            )
        }));
        words.push(name.to_owned());

        let option = |name: &str, value: Option<String>| Some(format!("{name} {}", value?));
        let migration = option("--migrate-from", self.migrate_from.clone());
        let mut before = Vec::new();
        let mut rest = rest.to_owned();
        let mut after = Vec::new();
        match name {
            "credentials" => after.extend(option(
                "--helper",
                self.helper.as_ref().map(|it| in_shell(it.as_ref())),
            )),
            "team" => after.extend(option("--key", self.key.clone())),
            "exec" => {
                before.extend(self.leases.clone().filter(|_| opens_leases));
                before.extend(migration.into_iter().chain(self.exec_options.clone()));
                rest = rest.replacen("-- tofu ", &format!("-- {} ", self.runner(&rest)), 1);
            }
            _ if searches => {
                before.extend(option(
                    "--key-file",
                    self.key_file.as_ref().map(|it| self.path_word(it)),
                ));
                before.extend(
                    option("--tofu", self.tofu_word())
                        .into_iter()
                        .chain(migration),
                );
                if self.directories != [Path::new(".")] && lacks_directory(name, &rest) {
                    after.extend(self.directories.iter().map(|it| self.path_word(it)));
                }
            }
            _ => {}
        }
        // The message's own options win, and there can be only one migration.
        let is_new = |option: &String| match split(option).0 {
            "--migrate-from" | "--migrate-to" => !rest.contains("--migrate-"),
            name => !rest.split(' ').any(|word| word == name),
        };
        before.retain(is_new);
        after.retain(|word| searches || is_new(word));
        words.extend(
            before
                .into_iter()
                .chain([rest])
                .chain(after)
                .filter(|it| !it.is_empty()),
        );
        words
    }

    /// The words that replace `tofu` in these arguments of `exec`.
    fn runner(&self, arguments: &str) -> String {
        let is_placed = self.entered.is_some() || arguments.contains("-chdir=");
        let module = self.chdir.as_deref().filter(|_| !is_placed);
        let option =
            |name| module.map_or_else(String::new, |path| format!(" {name}={}", in_shell(path)));
        // In a unit, plain `tofu` may find the state but not the source, and destroy everything. An
        // unsaved state is the exception: it is pushed from where `tofu` itself ran.
        let directory = self.here().join(module.unwrap_or(Path::new("")));
        if unit::is_terragrunt_unit(&directory) && !arguments.ends_with("state push -") {
            return format!("terragrunt run{} --", option("--working-dir"));
        }
        self.tofu_word().unwrap_or_else(|| "tofu".into()) + &option("-chdir")
    }

    /// `keyhost` and its global options.
    fn program_words(&self, takes: impl Fn(&str) -> bool) -> Vec<String> {
        let mut words = vec!["keyhost".to_owned()];
        let config = self
            .config_word()
            .filter(|_| !self.is_config_from_environment);
        words.extend(config.map(|it| format!("--config {it}")));
        for (name, value) in self.variables.iter().filter(|it| takes(it.0)) {
            let hidden = || placeholder(&format!("VALUE_OF_{name}"));
            let value = value
                .as_ref()
                .map_or_else(hidden, |it| in_shell(it.as_ref()));
            words.push(format!("--var {name}={value}"));
        }
        for (number, file) in (1..).zip(&self.var_files) {
            let pipe = || placeholder(&format!("VAR_FILE_{number}"));
            let file = file.as_ref().map_or_else(pipe, |it| self.path_word(it));
            words.push(format!("--var-file {file}"));
        }
        words
    }

    /// The `exec` commands that open this command's leases again, for a keyhost that runs in `here`.
    fn lease_words(&self, here: &Path) -> Vec<String> {
        let mut words = Vec::from_iter(self.enclosing.iter().flat_map(|it| it.lease_words(here)));
        if let Some(leases) = &self.leases {
            let mut moved = self.clone().enter(here);
            if self.has_other_config(here) {
                moved.config = config_of(&self.base);
            }
            words.extend(moved.program_words(|_| true));
            // The inner keyhost needs the secrets, and hides them from `tofu` itself.
            words.push(format!("exec {leases} --keep-env --"));
        }
        words
    }

    /// Whether the configuration that commands will load may declare a variable.
    fn declares(&self, variable: &str) -> bool {
        let mut configs = self.declared.iter();
        let nearest = configs.rfind(|it| self.config.is_some() || self.here().starts_with(it.0));
        nearest.is_none_or(|(_, names)| names.contains(variable))
    }

    fn config_word(&self) -> Option<String> {
        Some(match self.config.as_ref()? {
            path if is_pipe(path) || is_standard_stream(path) => placeholder("CONFIG_FILE"),
            path => self.path_word(path),
        })
    }

    fn tofu_word(&self) -> Option<String> {
        Some(match self.tofu.as_ref()? {
            path if path.is_absolute() || path.iter().count() == 1 || self.entered.is_none() => {
                in_shell(path)
            }
            path => in_shell(&Path::new(".").join(self.path_from(self.here(), path))),
        })
    }

    fn path_word(&self, path: &Path) -> String {
        operand(&self.path_from(self.here(), path))
    }

    /// One of this command's paths, for a command that runs in `directory`.
    fn path_from(&self, directory: &Path, path: &Path) -> PathBuf {
        if directory == self.base {
            path.to_owned()
        } else {
            relative_to(directory, &identity(&self.base.join(path)))
        }
    }
}

fn lock() -> MutexGuard<'static, Advice> {
    CURRENT.lock().unwrap_or_else(PoisonError::into_inner)
}

fn inherited() -> Option<Advice> {
    serde_json::from_str(&env::var(VARIABLE).ok()?).ok()
}

fn config_of(directory: &Path) -> Option<PathBuf> {
    Some(identity(&unit::find_config(directory).ok()??))
}

/// Whether another command could not read the same contents from `path`.
fn is_pipe(path: &Path) -> bool {
    let streams = ["/dev/fd", "/dev/stdin", "/proc/self"];
    streams.iter().any(|it| path.starts_with(it))
        || path
            .metadata()
            .is_ok_and(|it| !it.is_file() && !it.is_dir())
}

/// Whether the arguments are a plain command that loads the configuration. Some messages only name
/// a command, as in "start `keyhost exec` again".
fn takes_options(arguments: &str) -> bool {
    match split(arguments) {
        _ if arguments.contains(" -- keyhost ") => false,
        ("exec", rest) => rest.contains("-- tofu ") || rest == "-- COMMAND",
        ("external" | "", _) => false,
        (group @ ("credentials" | "state" | "team"), rest) => {
            affects("config", &format!("{group} {}", split(rest).0))
        }
        (name, _) => affects("config", name),
    }
}

/// Whether the arguments of `rekey` or `status` end where a first directory can follow.
fn lacks_directory(command: &str, arguments: &str) -> bool {
    let words = shell_words::split(arguments).unwrap_or_default();
    let program = Cli::command();
    let takes_value = |word: &String| {
        let commands = program
            .find_subcommand(command)
            .into_iter()
            .chain([&program]);
        let options = commands.flat_map(clap::Command::get_arguments);
        let mut names = options
            .filter(|it| it.get_action().takes_values())
            .filter_map(clap::Arg::get_long);
        names.any(|name| word.strip_prefix("--") == Some(name))
    };
    match &words[..] {
        [] => true,
        [.., option, _] if takes_value(option) => true,
        [.., last] => last.starts_with("--") && !takes_value(last),
    }
}

fn split(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

/// A path that is neither empty nor taken for an option.
fn operand(path: &Path) -> String {
    match path.as_os_str().as_encoded_bytes() {
        [] => ".".to_owned(),
        [b'-', ..] => in_shell(&Path::new(".").join(path)),
        _ => in_shell(path),
    }
}

/// Stands for a value that cannot be repeated. The shell refuses the command until the user supplies
/// the value, so that no default selects another key.
fn placeholder(name: &str) -> String {
    let name = name.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    format!("\"${{{name}:?}}\"")
}
