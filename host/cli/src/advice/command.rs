//! Writes a suggested command as shell text, with the options that it needs.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use keyhost::tofu::program;
use keyhost::unit;
use keyhost_config::lookup::relative_to;

use super::suggested::{Kind, Suggested, is_unfinished};
use super::{Advice, WORKSPACE, config_of, is_pipe};
use crate::operands::{in_shell, is_standard_stream};

/// Whether a suggested command has left the shell in another directory. Later ones then name theirs
/// in full, so that they work whether or not the user has run it.
static HAS_MOVED: AtomicBool = AtomicBool::new(false);

impl Advice {
    /// Completes a command or a pipeline. One that is complete already stays as it is.
    pub(crate) fn command(&self, plain: &str) -> String {
        // A subshell would keep the user from appending a missing operand.
        if self.is_among_others && !is_unfinished(plain) {
            return self.script_line(plain);
        }

        let line = self.lone_command(plain);
        let may_have_successor = self.is_among_others || self.is_streamed;
        if may_have_successor && line.starts_with("cd ") {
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
