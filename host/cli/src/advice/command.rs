//! Writes a suggested command as shell text, with the options that [`Advice`] has recorded.
//!
//! A complete command has these parts, each only if it is needed:
//!
//! ```text
//! cd prod &&                                       the directory
//! TF_WORKSPACE=live                                the environment
//! keyhost exec RESOURCE --env A=b --keep-env --    an `exec` that opens the leases again
//! keyhost --var env=prod                           the global options
//! rekey --key-file prod.team app                   the command, with its own options
//! ```
//!
//! A *lease* is a temporary credential that `keyhost exec` opens for its command. The backend may
//! need it, so a suggested command that runs `tofu` gets the same leases as the running one.
//!
//! The running command's paths start in `base`, its working directory. The suggested command runs
//! in [`Advice::here`], which is `entered` after a `cd`, and otherwise `base`.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use keyhost::tofu::program;
use keyhost::unit;
use keyhost_config::lookup::relative_to;
use keyhost_config::paths::identity;

use super::running::is_pipe;
use super::suggested::{OptionSet, SuggestedCommand, is_unfinished};
use super::{Advice, WORKSPACE, config_of};
use crate::operands::{in_shell, is_standard_stream};

/// Whether this process has written a command that leaves the user's shell in another directory.
/// Every later command then starts with a `cd` to an absolute path, so that it works whether or not
/// the user has seen and run the earlier one.
static HAS_MOVED: AtomicBool = AtomicBool::new(false);

impl Advice {
    /// Completes a command or a pipeline. One that is complete already stays as it is.
    pub(crate) fn command(&self, plain: &str) -> String {
        // One of several commands must not move the shell for the next. But a subshell would keep
        // the user from appending a missing operand, such as the public key of `team add`.
        if self.is_among_others && !is_unfinished(plain) {
            return self.script_line(plain);
        }

        // A streamed message is printed before it is known whether others follow.
        let line = self.line_without_subshell(plain);
        let may_have_successor = self.is_among_others || self.is_streamed;
        if may_have_successor && line.starts_with("cd ") {
            HAS_MOVED.store(true, Ordering::Relaxed);
        }
        line
    }

    /// Like [`Self::command`], for a script whose next line must start in the same directory.
    pub(crate) fn script_line(&self, plain: &str) -> String {
        let line = self.line_without_subshell(plain);
        if line.starts_with("cd ") {
            return format!("({line})");
        }
        line
    }

    fn line_without_subshell(&self, plain: &str) -> String {
        let Some(commands) = SuggestedCommand::pipeline(plain) else {
            return plain.to_owned();
        };

        // If the message is about one team key file, `team` commands have advice that selects it.
        if let Some(advice) = &self.for_team
            && matches!(commands[0].option_set, OptionSet::Team | OptionSet::Retire)
        {
            return advice.pipeline(&commands);
        }

        if commands
            .iter()
            .any(SuggestedCommand::needs_working_directory)
            && let Some(module) = self.module_with_own_config()
        {
            return self.clone().enter(module).pipeline(&commands);
        }
        self.pipeline(&commands)
    }

    /// The module that the message is about, if a command finds its configuration only after a `cd`
    /// into it. A directory that was entered already takes precedence.
    fn module_with_own_config(&self) -> Option<&Path> {
        if self.entered.is_some() {
            return None;
        }
        self.module
            .as_deref()
            .filter(|module| self.base.join(module).is_dir() && self.has_other_config(module))
    }

    fn pipeline(&self, commands: &[SuggestedCommand<'_>]) -> String {
        let line = commands
            .iter()
            .map(|command| self.words(command).join(" "))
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

    fn words(&self, command: &SuggestedCommand<'_>) -> Vec<String> {
        let mut words = self.environment_words();
        words.extend(match command.option_set {
            OptionSet::Credentials => self.credentials_words(command),
            OptionSet::Exec => self.exec_words(command),
            OptionSet::Search => self.search_words(command),
            OptionSet::Retire => self.retire_words(command),
            OptionSet::Team => self.team_words(command),
            OptionSet::Other => self.plain_words(command, None),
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
    fn plain_words(&self, command: &SuggestedCommand<'_>, option: Option<String>) -> Vec<String> {
        let mut words = self.program_words(|variable| self.declares(variable));
        words.push(command.name.to_owned());
        words.push(command.arguments.to_owned());
        words.extend(option.filter(|option| command.lacks(option)));
        words
    }

    fn credentials_words(&self, command: &SuggestedCommand<'_>) -> Vec<String> {
        let option = self
            .helper
            .as_ref()
            .map(|helper| format!("--helper {}", in_shell(helper.as_ref())));
        self.plain_words(command, option)
    }

    fn team_words(&self, command: &SuggestedCommand<'_>) -> Vec<String> {
        let option = self.key.as_ref().map(|key| format!("--key {key}"));
        self.plain_words(command, option)
    }

    /// `team retire` runs `tofu` to examine the states, so it needs the leases and the program. It
    /// has no `--tofu` option, so an environment variable names the program.
    fn retire_words(&self, command: &SuggestedCommand<'_>) -> Vec<String> {
        let mut words = Vec::new();
        if let Some(tofu) = self.tofu_word() {
            words.push(format!("{}={tofu}", program::VARIABLE));
        }
        words.extend(self.lease_words(self.here()));
        words.extend(self.team_words(command));
        words
    }

    fn exec_words(&self, command: &SuggestedCommand<'_>) -> Vec<String> {
        // The running command's configuration declares the leases. If the suggested `exec` finds
        // the same one, it opens them itself. Otherwise an outer `exec` has to, as in
        // `keyhost --config ../keyhost.hcl exec RESOURCE --keep-env -- keyhost exec -- tofu …`.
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

        let replacement = format!("-- {} ", self.tofu_replacement(command.arguments));
        words.extend(self.program_words(|variable| self.declares(variable)));
        words.push(command.name.to_owned());
        words.extend(options);
        words.push(command.arguments.replacen("-- tofu ", &replacement, 1));
        words
    }

    /// `rekey` or `status`, which search directories for modules.
    fn search_words(&self, command: &SuggestedCommand<'_>) -> Vec<String> {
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

        let mut words = self.lease_words(self.here());
        words.extend(self.program_words(|variable| self.search_takes(variable)));
        words.push(command.name.to_owned());
        words.extend(options);
        words.push(command.arguments.to_owned());

        let is_default = self.directories == [Path::new(".")];
        if !is_default && command.lacks_directory() {
            words.extend(self.directories.iter().map(|path| self.path_word(path)));
        }
        words
    }

    /// Whether `rekey` or `status` repeats a `--var`. They also take the variables of the modules
    /// that they find. So they drop only one that belongs to a configuration which a `cd` has left.
    fn search_takes(&self, variable: &str) -> bool {
        let is_for_module = !self.declared.values().any(|names| names.contains(variable));
        self.entered.is_none() || self.declares(variable) || is_for_module
    }

    /// The value needs no quotes, because the argument parser accepts only names.
    fn migration_option(&self) -> Option<String> {
        Some(format!("--migrate-from {}", self.migrate_from.as_ref()?))
    }

    /// The words that replace `tofu` in these arguments of `exec`.
    fn tofu_replacement(&self, arguments: &str) -> String {
        let has_directory = self.entered.is_some() || arguments.contains("-chdir=");
        let module = if has_directory {
            None
        } else {
            self.chdir.as_deref()
        };
        let option =
            |name| module.map_or_else(String::new, |path| format!(" {name}={}", in_shell(path)));

        // In a Terragrunt unit, plain `tofu` may find the state but not the source, and destroy
        // everything. An unsaved state is the exception: it is pushed from where `tofu` itself ran.
        let directory = self.here().join(module.unwrap_or(Path::new("")));
        if unit::is_terragrunt_unit(&directory) && !arguments.contains("state push -") {
            return format!("terragrunt run{} --", option("--working-dir"));
        }

        self.tofu_word().unwrap_or_else(|| "tofu".into()) + &option("-chdir")
    }

    /// `keyhost` and its global options, with only the `--var` options that `takes` accepts.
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

    /// The `exec` commands that open the leases of the running command and of every `exec` around
    /// it, outermost first. They will run in the directory `here`.
    fn lease_words(&self, here: &Path) -> Vec<String> {
        let mut words = self.enclosing_lease_words(here);
        if let Some(leases) = &self.leases {
            let mut moved = self.clone().enter(here);
            // Name the configuration that declares the leases, if a search would find another.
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

    /// Whether the configuration that commands will load may declare a variable. It may if no
    /// loaded configuration applies to the directory in which they run.
    fn declares(&self, variable: &str) -> bool {
        // A named configuration applies in every directory. Otherwise take the nearest loaded one
        // above. That is the last match, because a directory sorts before its subdirectories.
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
        let is_looked_up_in_path = path.iter().count() == 1;
        if path.is_absolute() || is_looked_up_in_path || self.entered.is_none() {
            return Some(in_shell(path));
        }

        // The `./` keeps a program in the entered directory from being looked up in `PATH`.
        let relative = Path::new(".").join(self.path_from(self.here(), path));
        Some(in_shell(&relative))
    }

    fn path_word(&self, path: &Path) -> String {
        operand(&self.path_from(self.here(), path))
    }

    /// Converts a path that starts in `base` for a command that runs in `directory`.
    pub(super) fn path_from(&self, directory: &Path, path: &Path) -> PathBuf {
        if directory == self.base {
            path.to_owned()
        } else {
            relative_to(directory, &identity(&self.base.join(path)))
        }
    }
}

/// A path as a shell word that is neither empty nor taken for an option.
fn operand(path: &Path) -> String {
    match path.as_os_str().as_encoded_bytes() {
        [] => ".".to_owned(),
        [b'-', ..] => in_shell(&Path::new(".").join(path)),
        _ => in_shell(path),
    }
}

/// `"${NAME:?}"`, for a value that may be secret or is unknown. The shell refuses the command until
/// the user sets `NAME`. Leaving the value out would let a default select another key.
fn placeholder(name: &str) -> String {
    let name = name.replace(|character: char| !character.is_ascii_alphanumeric(), "_");
    format!("\"${{{name}:?}}\"")
}
