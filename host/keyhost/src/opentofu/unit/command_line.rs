//! The arguments of a `tofu` command.

use std::fs;
use std::os::unix::process::parent_id;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};

use super::environment::Environment;

/// The arguments after the program's name. Empty if they are not known.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct CommandLine {
    arguments: Vec<String>,
    /// The arguments from `TF_CLI_ARGS` and `TF_CLI_ARGS_<subcommand>`.
    inherited: Vec<String>,
}

/// Omits the arguments, which can contain secrets.
impl std::fmt::Debug for CommandLine {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("CommandLine(…)")
    }
}

impl CommandLine {
    pub(crate) fn new(arguments: Vec<String>, environment: &Environment) -> Self {
        let mut line = Self {
            arguments,
            inherited: Vec::new(),
        };
        let specific = format!("TF_CLI_ARGS_{}", line.words().first().unwrap_or(&""));
        let texts = ["TF_CLI_ARGS", &specific].map(|name| environment.text(name));
        let words = texts.into_iter().flatten().map(shell_words::split);
        // A variable with unbalanced quotes can be ignored, because `tofu` refuses it.
        line.inherited = words.flat_map(Result::unwrap_or_default).collect();
        line
    }

    /// The command line of the `tofu` that started this process. It is needed because a key request
    /// does not name the workspace or backend.
    pub(crate) fn of_parent(environment: &Environment) -> Self {
        let process = parent_id();
        let words = from_proc(process).or_else(|| from_ps(process));
        Self::new(words.into_iter().flatten().skip(1).collect(), environment)
    }

    pub(crate) fn arguments(&self) -> &[String] {
        &self.arguments
    }

    /// The subcommand and the other arguments that are not options.
    pub(crate) fn words(&self) -> Vec<&str> {
        let words = self.arguments.iter().map(String::as_str);
        words.filter(|word| !word.starts_with('-')).collect()
    }

    /// Whether the command is known never to replace an existing state's contents.
    pub(crate) fn only_reads_state(&self) -> bool {
        match self.words()[..] {
            ["init", ..] => !self.has("migrate-state") && !self.has("force-copy"),
            [
                "console" | "graph" | "output" | "plan" | "providers" | "show" | "workspace",
                ..,
            ]
            | ["state", "list" | "pull" | "show", ..] => true,
            _ => false,
        }
    }

    /// Every option, with the value after its `=` if it has one.
    pub(crate) fn options(&self) -> impl DoubleEndedIterator<Item = (&str, Option<&str>)> {
        let words = self.inherited.iter().chain(&self.arguments);
        words.filter_map(|word| option(word))
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.options().any(|(other, _)| other == name)
    }

    /// The last value of a Boolean option.
    pub(crate) fn flag(&self, name: &str) -> Option<bool> {
        let (_, value) = self.options().rfind(|(other, _)| *other == name)?;
        let is_off = matches!(value, Some("0" | "f" | "F" | "false" | "False" | "FALSE"));
        Some(!is_off)
    }

    /// All values of an option that takes one, as `-name=value` or `-name value`.
    pub(crate) fn values(&self, name: &str) -> Vec<String> {
        let mut words = self.inherited.iter().chain(&self.arguments);
        let mut values = Vec::new();
        while let Some(word) = words.next() {
            if let Some((_, value)) = option(word).filter(|(other, _)| *other == name) {
                values.extend(value.or_else(|| words.next().map(String::as_str)));
            }
        }
        values.into_iter().map(str::to_owned).collect()
    }
}

/// Splits `-name=value`. Go's flag parser accepts one or two dashes.
fn option(word: &str) -> Option<(&str, Option<&str>)> {
    let option = word.strip_prefix("--").or_else(|| word.strip_prefix('-'))?;
    Some(match option.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (option, None),
    })
}

fn from_proc(process: u32) -> Option<Vec<String>> {
    let bytes = fs::read(format!("/proc/{process}/cmdline")).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    Some(text.split_terminator('\0').map(str::to_owned).collect())
}

/// Reads the command line with `ps`, for systems without `/proc`. An argument that contains spaces
/// is split into several.
fn from_ps(process: u32) -> Option<Vec<String>> {
    let mut ps = Command::new("ps");
    ps.args(["-ww", "-o", "args=", "-p", &process.to_string()]);
    let output = ps.stdin(Stdio::null()).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    Some(text.split_whitespace().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::CommandLine;

    #[test]
    fn options_come_from_tf_cli_args_too_and_take_values_after_a_space_or_equals_sign() {
        let variable = "-backend-config='a b' -force-copy";
        let environment = [("TF_CLI_ARGS_init".into(), variable.into())];
        let arguments = "-chdir=x init --backend-config c -backend-config=d=e -force-copy=false";
        let arguments = arguments.split(' ').map(str::to_owned).collect();
        let line = CommandLine::new(arguments, &environment.into_iter().collect());
        assert_eq!(line.words()[0], "init");
        assert_eq!(line.values("backend-config"), ["a b", "c", "d=e"]);
        assert_eq!(line.flag("force-copy"), Some(false));
        assert_eq!(line.flag("reconfigure"), None);
    }
}
