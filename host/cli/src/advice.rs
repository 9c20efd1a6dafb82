//! What a suggested command must repeat from the running one, in order to act on the same keys and
//! states.
//!
//! Messages contain plain commands, such as `keyhost rekey`. [`crate::stderr`] completes those in
//! the advice of errors and warnings. Any other output goes through [`Advice::complete`].

mod suggested;

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use keyhost::key_provider::KeyProviders;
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

use crate::cli::team::{PROVIDER, TeamCommand};
use crate::cli::values::{method_name, variable};
use crate::cli::{Cli, Command, Exec, Global, Modules};
use crate::operands::{in_shell, is_standard_stream, parent};
use suggested::{Kind, Suggested, is_unfinished, replace_commands};

/// The environment variable in which `exec` passes on its [`Advice`], as JSON.
const VARIABLE: &str = "KEYHOST_RUN_ADVICE";

const WORKSPACE: &str = "TF_WORKSPACE";

static CURRENT: LazyLock<Mutex<Advice>> =
    LazyLock::new(|| Mutex::new(inherited().unwrap_or_default()));

/// Whether a command in [streamed](Advice::streamed) output has left the shell in another directory.
static HAS_MOVED: AtomicBool = AtomicBool::new(false);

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
    /// The value of `rekey --workspace`.
    rekeyed_workspace: Option<String>,
    directories: Vec<PathBuf>,
    tofu: Option<PathBuf>,
    chdir: Option<PathBuf>,
    migrate_from: Option<String>,
    /// Options of `exec` that only another `exec` repeats, as shell text.
    exec_options: Vec<String>,
    /// The ephemeral resources of `exec` and the options that pass their values, as shell text.
    leases: Option<String>,
    enclosing: Option<Box<Self>>,
    /// Replaces this advice in `team` commands.
    #[serde(skip)]
    for_team: Option<Box<Self>>,
    /// Whether the user may run another suggested command in the same shell afterwards.
    #[serde(skip)]
    is_among_others: bool,
    #[serde(skip)]
    is_streamed: bool,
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
        Command::External(external) if external.keyhost_call.is_some() || enclosing.is_some() => {
            return;
        }
        Command::Exec(exec) if exec.keep => return,
        _ => {}
    }

    let mut advice = Advice {
        config: global.named_config(),
        is_config_from_environment: global.named_config() != global.config,
        ..Advice::plain()
    };
    if let Some(outer) = enclosing {
        advice.inherit(outer, global);
    }
    advice.add_inputs(global);

    match command {
        Command::Team(team) => {
            advice.key = team.key.as_ref().map(ToString::to_string);
            if let TeamCommand::Retire(retire) = &team.command {
                advice.directories.clone_from(&retire.directories);
            }
        }
        Command::Credentials(command) => advice.helper.clone_from(&command.helper),
        Command::Status(status) => advice.add_modules(&status.modules),
        Command::Rekey(rekey) => {
            advice.add_modules(&rekey.modules);
            advice.rekeyed_workspace.clone_from(&rekey.workspace);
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

    let given: BTreeMap<_, _> = options.iter().flat_map(|text| variable(text)).collect();
    for (name, value) in given {
        if config.is_public(&name, &value) {
            advice.variables.insert(name, Some(value));
        }
    }

    for (key, value) in env::vars_os() {
        if let Some((key, value)) = key.to_str().zip(value.to_str())
            && let Some(name) = variable_of(key)
        {
            if config.is_public(name, value) {
                advice.environment.insert(key.into(), value.into());
            } else if config.has_key_default(name) && !value.is_empty() {
                advice.required.insert(key.into());
            }
        }
    }

    if !advice.variables.is_empty() {
        let names = advice
            .variables
            .keys()
            .filter(|name| config.has_variable(name))
            .cloned()
            .collect();
        advice.declared.insert(canonical(config.directory()), names);
    }
}

/// Drops the values from the environment that are `taken` by no state, because its `var_files` set them.
/// `tofu` would inherit such a value in every other environment too, where `strict` refuses it.
pub(crate) fn keep_exported(taken: &BTreeSet<String>) {
    lock().retain_exported(|name| taken.contains(name));
}

/// Records the key file that the running command uses.
pub(crate) fn use_key(key: &Selector) {
    let advice = current().with_key(Some(key));
    *lock() = advice;
}

/// Lets the keyhost processes below a command repeat this one's options.
pub(crate) fn pass_on(command: &mut std::process::Command) {
    let advice = current();
    if advice != Advice::plain()
        && let Ok(text) = serde_json::to_string(&advice)
    {
        command.env(VARIABLE, text);
    }
}

impl Advice {
    /// For the team key file that is configured for a state.
    pub(crate) fn for_state(self, module: &Module<'_>, workspace: &str) -> Self {
        match module.key_selector(workspace) {
            Some(key) => self.select(&key),
            None => self,
        }
    }

    /// Like [`Self::select`], but only for `team` commands.
    pub(crate) fn with_key(mut self, key: Option<&Selector>) -> Self {
        if let Some(key) = key {
            self.for_team = Some(Box::new(self.clone().select(key)));
        }
        self
    }

    /// For a team key file, which may belong to another configuration.
    pub(crate) fn select(mut self, key: &Selector) -> Self {
        self.for_team = None;
        self.module = None;

        let found = unit::find_state_config(Path::new(""), Some(PROVIDER))
            .ok()
            .flatten()
            .map(|path| canonical(&path));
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
        self.retain_exported(|name| key.overridden.iter().all(|other| other != name));
        for file in &key.var_files {
            self.var_files
                .push(Some(relative_to(&self.base, &canonical(file))));
        }
        self
    }

    /// For all states that have a key of `config`.
    pub(crate) fn covering(mut self, config: &Path, key: Option<&TeamKey<'_>>) -> Self {
        let directory = parent(config);
        let is_found = self.config.is_none();
        if is_found {
            let top = canonical(directory);
            let outside = key
                .into_iter()
                .flat_map(TeamKey::other_users)
                .map(parent)
                .filter(|user| !user.starts_with(&top))
                .map(|user| relative_to(&self.base, user));
            self.directories = vec![directory.to_owned()];
            self.directories.extend(outside);
        }

        // This user may not be able to decrypt the states that have other keys.
        let has_others = || self.directories.len() > 1 || unit::has_nested_config(directory);
        self.key_file = key
            .filter(|key| key.varies() || is_found && has_others())
            .map(|key| key.path().to_owned());
        self
    }

    /// For the states in these directories.
    pub(crate) fn searching(mut self, directories: &[PathBuf]) -> Self {
        self.directories = directories.to_vec();
        self
    }

    /// For the module beside `config`, where `tofu` has to run.
    pub(crate) fn beside(mut self, config: &Path) -> Self {
        if self.config.is_some() {
            self.config = Some(config.to_owned());
        }
        self.enter(parent(config))
    }

    /// For a message about one of several modules, or about its state in `workspace`.
    pub(crate) fn about(mut self, module: &Path, workspace: Option<&str>) -> Self {
        self.module = Some(module.to_owned());
        self.chdir = (module != Path::new(".")).then(|| module.to_owned());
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

    /// For one of `count` commands. If there are several, each must leave the shell in its directory.
    /// A lone one gets no subshell, because fish has none.
    pub(crate) fn among(mut self, count: usize) -> Self {
        self.is_among_others |= count > 1;
        self
    }

    /// For a message that is printed before it is known whether others follow. It counts as alone.
    /// If its command changes the directory, later commands name theirs in full.
    pub(crate) fn streamed(mut self) -> Self {
        self.is_streamed = true;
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
            | Finding::EncryptedPush {
                directory: module, ..
            } if self.config.is_none() && config_of(module).is_some() => {
                self = self.enter(module);
            }
            Finding::UnencryptedBackup(path) if self.has_other_config(parent(path)) => {
                self = self.enter(parent(path));
            }
            _ => {}
        }

        self.complete_help(&finding.plain_message(self.entered.is_some(), in_shell))
    }

    /// Like [`Self::describe`], but suggests no `rekey` that could give `module` the wrong key.
    pub(crate) fn describe_in(
        self,
        finding: &Finding,
        providers: &KeyProviders<'_>,
        module: &Path,
    ) -> String {
        let text = self.describe(finding);
        if let Finding::UnencryptedState(_) | Finding::PossiblyUnencryptedBackend(_) = finding
            && let Some(advice) = providers.advice_before_rekey(module)
            && let Some(summary) = text.lines().next()
        {
            return format!("{summary}\n{}", help_line(&advice));
        }
        text
    }

    /// The variables that commands get from the environment.
    pub(crate) fn exported(&self) -> impl Iterator<Item = &str> {
        let keys = self.environment.keys().chain(&self.required);
        keys.filter_map(|key| variable_of(key))
    }

    fn retain_exported(&mut self, keeps: impl Fn(&str) -> bool) {
        self.environment
            .retain(|key, _| variable_of(key).is_none_or(&keeps));
        self.required
            .retain(|key| variable_of(key).is_none_or(&keeps));
    }

    fn plain() -> Self {
        Self {
            base: canonical(Path::new("")),
            ..Self::default()
        }
    }

    /// Takes over the variables of the enclosing `exec`.
    fn inherit(&mut self, outer: Self, global: &Global) {
        if global.var_file.is_empty() {
            self.var_files = outer
                .var_files
                .iter()
                .map(|file| file.as_ref().map(|path| outer.path_from(&self.base, path)))
                .collect();
        }

        self.variables.clone_from(&outer.variables);
        self.required.clone_from(&outer.required);
        self.environment.clone_from(&outer.environment);
        self.environment
            .retain(|name, _| name.starts_with(OWN_PREFIX));
        self.enclosing = Some(Box::new(outer));
    }

    /// Records the environment variables and global options that select a state or its key.
    fn add_inputs(&mut self, global: &Global) {
        for name in ["TF_DATA_DIR", WORKSPACE] {
            if let Ok(value) = env::var(name)
                && !value.is_empty()
            {
                self.environment.insert(name.into(), value);
            }
        }

        for (name, _) in global.var.iter().flat_map(|text| variable(text)) {
            self.variables.insert(name, None);
        }
        for file in &global.var_file {
            self.var_files.push((!is_pipe(file)).then(|| file.clone()));
        }
    }

    fn add_modules(&mut self, modules: &Modules) {
        self.directories.clone_from(&modules.directories);
        self.key_file.clone_from(&modules.key_file);
        self.tofu = modules.tofu.as_ref().map(PathBuf::from);
        self.migrate_from = modules
            .migrate_from
            .as_ref()
            .map(|method| method_name(method).into());
    }

    fn add_exec(&mut self, exec: &Exec, allows_retired: bool) {
        let invocation = Invocation::new(&exec.command);
        self.tofu = exec
            .command
            .first()
            .filter(|name| invocation.is_tofu() && *name != "tofu")
            // The shim names the program that `tofu` leads to anyway.
            .filter(|name| program::real("tofu".as_ref()).as_ref() != Some(name))
            .map(PathBuf::from);

        let directory = invocation.directory;
        if !directory.as_os_str().is_empty() {
            self.chdir = Some(directory.clone());
            self.module = Some(directory.clone());
            self.directories.push(directory);
        }

        self.migrate_from = exec
            .migrate_from
            .as_ref()
            .map(|method| method_name(method).into());
        if let Some(method) = &exec.migrate_to {
            self.exec_options
                .push(format!("--migrate-to {}", method_name(method)));
        }
        if allows_retired {
            self.exec_options.push("--allow-retired".into());
        }
        if exec.keep_env {
            self.exec_options.push("--keep-env".into());
        }

        if !exec.addresses.is_empty() {
            self.leases = Some(lease_arguments(exec));
        }
    }

    fn enter(mut self, directory: &Path) -> Self {
        let directory = canonical(&self.base.join(directory));
        self.entered = (directory != self.base).then_some(directory);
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
        self.complete_lines(text, |_| true)
    }

    /// Completes the commands in a message's advice. Its other lines only mention commands.
    pub(crate) fn complete_help(&self, text: &str) -> String {
        self.complete_lines(text, |line| line.trim_start().starts_with(&help_line("")))
    }

    fn complete_lines(&self, text: &str, is_selected: impl Fn(&str) -> bool) -> String {
        let mut count = 0;
        replace_commands(text, &is_selected, |plain| {
            count += usize::from(Suggested::pipeline(plain).is_some());
            String::new()
        });

        let advice = self.clone().among(count);
        replace_commands(text, &is_selected, |plain| advice.command(plain))
    }

    /// Completes a command or a pipeline. One that is complete already stays as it is.
    pub(crate) fn command(&self, plain: &str) -> String {
        // The user must be able to append the missing operand.
        if is_unfinished(plain) {
            return self.lone_command(plain);
        }
        if self.is_among_others {
            return self.script_line(plain);
        }

        let line = self.lone_command(plain);
        if self.is_streamed && line.starts_with("cd ") {
            HAS_MOVED.store(true, Ordering::Relaxed);
        }
        line
    }

    fn lone_command(&self, plain: &str) -> String {
        let Some(commands) = Suggested::pipeline(plain) else {
            return plain.to_owned();
        };

        if let Some(advice) = &self.for_team
            && matches!(commands[0].kind, Kind::Team | Kind::Retire)
        {
            return advice.pipeline(&commands);
        }

        if commands.iter().any(Suggested::needs_working_directory)
            && let Some(module) = &self.module
            && self.entered.is_none()
            && self.base.join(module).is_dir()
            && self.has_other_config(module)
        {
            return self.clone().enter(module).pipeline(&commands);
        }
        self.pipeline(&commands)
    }

    /// Like [`Self::command`], for a script whose next line must start in the same directory.
    pub(crate) fn script_line(&self, plain: &str) -> String {
        let line = self.lone_command(plain);
        if line.starts_with("cd ") {
            return format!("({line})");
        }
        line
    }

    fn pipeline(&self, commands: &[Suggested<'_>]) -> String {
        let line = commands
            .iter()
            .map(|command| command.preparation.to_owned() + &self.words(command).join(" "))
            .collect::<Vec<_>>()
            .join(" | ");

        if HAS_MOVED.load(Ordering::Relaxed) {
            return format!("cd {} && {line}", operand(self.here()));
        }
        match &self.entered {
            Some(path) => format!("cd {} && {line}", operand(&relative_to(&self.base, path))),
            None => line,
        }
    }

    fn words(&self, command: &Suggested<'_>) -> Vec<String> {
        let mut words = self.environment_words();
        words.extend(match command.kind {
            Kind::Credentials => self.credentials_words(command),
            Kind::Exec => self.exec_words(command),
            Kind::Search => self.search_words(command),
            Kind::Retire => self.retire_words(command),
            Kind::Team => self.team_words(command),
            Kind::Other => self.plain_words(command, None),
        });

        words.retain(|word| !word.is_empty());
        words
    }

    /// The assignments that precede a command.
    fn environment_words(&self) -> Vec<String> {
        let mut words = Vec::new();
        for (name, value) in &self.environment {
            words.push(format!("{name}={}", in_shell(value.as_ref())));
        }
        for name in &self.required {
            if !self.environment.contains_key(name) {
                words.push(format!("{name}={}", placeholder(name)));
            }
        }

        if self.is_workspace_unknown {
            words.push(format!("{WORKSPACE}={}", placeholder("FAILED_WORKSPACE")));
        }
        if self.is_config_from_environment
            && let Some(config) = self.config_word()
        {
            words.push(format!("KEYHOST_CONFIG={config}"));
        }
        words
    }

    /// A command with the global options, and with one more `option` unless it has that already.
    fn plain_words(&self, command: &Suggested<'_>, option: Option<String>) -> Vec<String> {
        let mut words = self.program_words(|variable| self.declares(variable));
        words.push(command.name.to_owned());
        words.push(command.arguments.to_owned());
        words.extend(option.filter(|option| command.lacks(option)));
        words
    }

    fn credentials_words(&self, command: &Suggested<'_>) -> Vec<String> {
        let option = self
            .helper
            .as_ref()
            .map(|helper| format!("--helper {}", in_shell(helper.as_ref())));
        self.plain_words(command, option)
    }

    fn team_words(&self, command: &Suggested<'_>) -> Vec<String> {
        let option = self.key.as_ref().map(|key| format!("--key {key}"));
        self.plain_words(command, option)
    }

    fn retire_words(&self, command: &Suggested<'_>) -> Vec<String> {
        let mut words = Vec::new();
        if let Some(tofu) = self.tofu_word() {
            words.push(format!("{}={tofu}", program::VARIABLE));
        }
        words.extend(self.lease_words(self.here()));
        words.extend(self.team_words(command));
        words
    }

    fn exec_words(&self, command: &Suggested<'_>) -> Vec<String> {
        // Under another configuration, an outer `exec` has to open the leases.
        let mut options = Vec::new();
        let mut words = if self.has_other_config(self.here()) {
            self.lease_words(self.here())
        } else {
            options.extend(self.leases.clone());
            self.enclosing_lease_words(self.here())
        };
        options.extend(self.migration_option());
        options.extend_from_slice(&self.exec_options);
        options.retain(|option| command.lacks(option));

        let runner = format!("-- {} ", self.runner(command.arguments));
        words.extend(self.program_words(|variable| self.declares(variable)));
        words.push(command.name.to_owned());
        words.extend(options);
        words.push(command.arguments.replacen("-- tofu ", &runner, 1));
        words
    }

    fn search_words(&self, command: &Suggested<'_>) -> Vec<String> {
        let mut options = Vec::new();
        if let Some(path) = &self.key_file {
            options.push(format!("--key-file {}", self.path_word(path)));
        }
        if let Some(name) = &self.rekeyed_workspace
            && command.name == "rekey"
        {
            options.push(format!("--workspace {}", in_shell(name.as_ref())));
        }
        if let Some(tofu) = self.tofu_word() {
            options.push(format!("--tofu {tofu}"));
        }
        options.extend(self.migration_option());
        options.retain(|option| command.lacks(option));

        // These commands also take the variables of the modules that they find.
        let takes = |variable: &str| {
            let is_for_module = !self.declared.values().any(|names| names.contains(variable));
            self.declares(variable) || self.entered.is_none() || is_for_module
        };

        let mut words = self.lease_words(self.here());
        words.extend(self.program_words(takes));
        words.push(command.name.to_owned());
        words.extend(options);
        words.push(command.arguments.to_owned());
        if self.directories != [Path::new(".")] && command.lacks_directory() {
            words.extend(self.directories.iter().map(|path| self.path_word(path)));
        }
        words
    }

    fn migration_option(&self) -> Option<String> {
        Some(format!("--migrate-from {}", self.migrate_from.as_ref()?))
    }

    /// The words that replace `tofu` in these arguments of `exec`.
    fn runner(&self, arguments: &str) -> String {
        let is_placed = self.entered.is_some() || arguments.contains("-chdir=");
        let module = if is_placed {
            None
        } else {
            self.chdir.as_deref()
        };
        let option =
            |name| module.map_or_else(String::new, |path| format!(" {name}={}", in_shell(path)));

        // In a unit, plain `tofu` may find the state but not the source, and destroy everything. An
        // unsaved state is the exception: it is pushed from where `tofu` itself ran.
        let directory = self.here().join(module.unwrap_or(Path::new("")));
        if unit::is_terragrunt_unit(&directory) && !arguments.contains("state push -") {
            return format!("terragrunt run{} --", option("--working-dir"));
        }

        self.tofu_word().unwrap_or_else(|| "tofu".into()) + &option("-chdir")
    }

    /// `keyhost` and its global options.
    fn program_words(&self, takes: impl Fn(&str) -> bool) -> Vec<String> {
        let mut words = vec!["keyhost".to_owned()];
        if !self.is_config_from_environment
            && let Some(config) = self.config_word()
        {
            words.push(format!("--config {config}"));
        }

        for (name, value) in self.variables.iter().filter(|(name, _)| takes(name)) {
            let value = match value {
                Some(value) => in_shell(value.as_ref()),
                None => placeholder(&format!("VALUE_OF_{name}")),
            };
            words.push(format!("--var {name}={value}"));
        }

        for (number, file) in (1..).zip(&self.var_files) {
            let file = match file {
                Some(path) => self.path_word(path),
                None => placeholder(&format!("VAR_FILE_{number}")),
            };
            words.push(format!("--var-file {file}"));
        }
        words
    }

    /// The `exec` commands that open this command's leases again, for a keyhost that runs in `here`.
    /// The backend may need a leased password.
    fn lease_words(&self, here: &Path) -> Vec<String> {
        let mut words = self.enclosing_lease_words(here);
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

    fn enclosing_lease_words(&self, here: &Path) -> Vec<String> {
        match &self.enclosing {
            Some(outer) => outer.lease_words(here),
            None => Vec::new(),
        }
    }

    /// Whether the configuration that commands will load may declare a variable.
    fn declares(&self, variable: &str) -> bool {
        self.declared
            .iter()
            .rfind(|(directory, _)| self.config.is_some() || self.here().starts_with(directory))
            .is_none_or(|(_, names)| names.contains(variable))
    }

    fn config_word(&self) -> Option<String> {
        let path = self.config.as_ref()?;
        if is_pipe(path) || is_standard_stream(path) {
            return Some(placeholder("CONFIG_FILE"));
        }
        Some(self.path_word(path))
    }

    fn tofu_word(&self) -> Option<String> {
        let path = self.tofu.as_ref()?;
        if path.is_absolute() || path.iter().count() == 1 || self.entered.is_none() {
            return Some(in_shell(path));
        }

        let relative = Path::new(".").join(self.path_from(self.here(), path));
        Some(in_shell(&relative))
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

/// The variable that an environment variable sets.
fn variable_of(key: &str) -> Option<&str> {
    key.strip_prefix(OWN_PREFIX).or(key.strip_prefix("TF_VAR_"))
}

fn config_of(directory: &Path) -> Option<PathBuf> {
    Some(identity(&unit::find_config(directory).ok()??))
}

/// Whether another command could not read the same contents from `path`.
fn is_pipe(path: &Path) -> bool {
    let streams = ["/dev/fd", "/dev/stdin", "/proc/self"];
    streams.iter().any(|stream| path.starts_with(stream))
        || path
            .metadata()
            .is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
}

/// The ephemeral resources of `exec` and the options that pass their values, as shell text.
fn lease_arguments(exec: &Exec) -> String {
    let mut words: Vec<_> = exec.addresses.iter().map(ToString::to_string).collect();
    for (name, output) in &exec.env {
        words.push("--env".into());
        words.push(in_shell(format!("{name}={output}").as_ref()));
    }
    if exec.file_descriptor {
        words.push("--file-descriptor".into());
    }
    words.join(" ")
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
    let name = name.replace(|character: char| !character.is_ascii_alphanumeric(), "_");
    format!("\"${{{name}:?}}\"")
}
