//! Turns the plain commands of a message into command lines for a shell.

use std::path::{Path, PathBuf};

use clap::CommandFactory;
use keyhost::tofu::program;
use keyhost_config::lookup::relative_to;
use keyhost_secrets::message::help_line;

use super::{Advice, config_of, is_pipe, locate};
use crate::cli::Cli;
use crate::cli::help::options::affects;
use crate::files::{in_shell, is_standard_stream};

const PROGRAM: &str = "keyhost ";

impl Advice {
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
        let complete = |line: &str| match line.trim_start().starts_with(&help_line("")) {
            true => self.complete_quoted(line),
            false => line.to_owned(),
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
        if self.is_workspace_unknown {
            words.push(format!(
                "{}={}",
                super::WORKSPACE,
                placeholder("FAILED_WORKSPACE")
            ));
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
        words.push(name.to_owned());

        let option = |name: &str, value: Option<String>| Some(format!("{name} {}", value?));
        let migration = option("--migrate-from", self.migrate_from.clone());
        let (mut before, mut rest, mut after) = (Vec::new(), rest.to_owned(), Vec::new());
        match name {
            "credentials" => after.extend(option(
                "--helper",
                self.helper.as_ref().map(|it| in_shell(it.as_ref())),
            )),
            "team" => after.extend(option("--key", self.key.clone())),
            "exec" => {
                before.extend(self.leases.clone().filter(|_| opens_leases));
                before.extend(migration.into_iter().chain(self.exec_options.clone()));
                let mut tofu = format!("-- {} ", self.tofu_word().as_deref().unwrap_or("tofu"));
                if let (Some(path), None, false) =
                    (&self.chdir, &self.entered, rest.contains("-chdir="))
                {
                    tofu += &format!("-chdir={} ", in_shell(path));
                }
                rest = rest.replacen("-- tofu ", &tofu, 1);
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
    pub(super) fn path_from(&self, directory: &Path, path: &Path) -> PathBuf {
        match directory == self.base {
            true => path.to_owned(),
            false => relative_to(directory, &locate(&self.base.join(path))),
        }
    }
}

/// Whether the arguments are a plain command that loads the configuration. Some messages only name
/// a command, as in "start `keyhost exec` again".
fn takes_options(arguments: &str) -> bool {
    match split(arguments) {
        _ if arguments.contains(" -- keyhost ") => false,
        ("exec", rest) => rest.contains("-- tofu "),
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
        let mut names =
            (options.filter(|it| it.get_action().takes_values())).filter_map(clap::Arg::get_long);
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
