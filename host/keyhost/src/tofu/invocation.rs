//! What a command line needs from keyhost.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use keyhost_config::target::TargetName;

/// How a command uses states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mode {
    /// `tofu` with a subcommand that may write a state or plan.
    ReadWrite,
    /// `tofu` with a subcommand that only reads, such as `output`.
    ReadOnly,
    /// A subcommand that needs no key, such as `validate`.
    Stateless,
    /// `terraform`, which has no state encryption.
    Terraform,
    /// Any other program. It may start `tofu` in any directory.
    Wrapper,
}

/// A command line, as far as it concerns encryption.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Invocation {
    /// How the command uses states.
    pub mode: Mode,
    /// The value of `-chdir`, or an empty path for the working directory.
    pub directory: PathBuf,
    /// Whether it has the option `-out`, directly or through `TF_CLI_ARGS`.
    pub saves_plan: bool,
    /// Whether the subcommand usually writes the state.
    pub(super) changes_state: bool,
    pub(super) is_plan: bool,
}

impl Invocation {
    /// Classifies a program and its arguments.
    pub fn new(command: &[OsString]) -> Self {
        let arguments: Vec<_> = command
            .iter()
            .skip(1)
            .filter_map(|word| word.to_str())
            .collect();
        let program = command
            .first()
            .and_then(|program| Path::new(program).file_name()?.to_str());
        let mode = match program {
            Some("tofu") => tofu_mode(&arguments),
            Some("terraform") => Mode::Terraform,
            Some("terragrunt")
                if matches!(
                    arguments[..],
                    ["hcl" | "hclfmt" | "fmt" | "--version" | "--help", ..]
                ) =>
            {
                Mode::Stateless
            }
            _ => Mode::Wrapper,
        };
        let directory = arguments
            .iter()
            .find_map(|word| word.strip_prefix("-chdir="));
        let is_plan = subcommand(&arguments).first() == Some(&"plan");
        let inherited = ["TF_CLI_ARGS", "TF_CLI_ARGS_plan"]
            .map(|name| env::var(name).ok().filter(|_| is_plan).unwrap_or_default());
        Self {
            mode,
            directory: directory.unwrap_or_default().into(),
            saves_plan: arguments
                .iter()
                .copied()
                .chain(inherited.iter().flat_map(|words| words.split_whitespace()))
                .filter_map(option)
                .any(|(name, _)| name == "out"),
            is_plan,
            changes_state: matches!(
                subcommand(&arguments)[..],
                ["apply" | "destroy" | "import" | "taint" | "untaint", ..]
                    | ["state", "mv" | "push" | "replace-provider" | "rm", ..]
            ),
        }
    }

    /// Whether the command is `tofu` itself, working on the state of [`Invocation::directory`].
    pub fn is_tofu(&self) -> bool {
        matches!(self.mode, Mode::ReadWrite | Mode::ReadOnly)
    }

    /// Whether the command is expected to write this target. Some backends create an empty state
    /// even for a read, so this must never decide whether data is encrypted.
    pub(super) fn may_write(&self, target: &TargetName) -> bool {
        match (self.mode, target) {
            (Mode::ReadOnly, _) => false,
            (Mode::ReadWrite, TargetName::Plan) => self.saves_plan,
            (Mode::ReadWrite, _) => !self.is_plan,
            _ => true,
        }
    }
}

fn tofu_mode(arguments: &[&str]) -> Mode {
    let inherited = env::var("TF_CLI_ARGS_init").unwrap_or_default();
    let words = inherited
        .split_whitespace()
        .chain(arguments.iter().copied());
    let options: Vec<_> = words.filter_map(option).collect();
    if options
        .iter()
        .any(|(name, _)| ["h", "help", "v", "version"].contains(name))
    {
        return Mode::Stateless;
    }
    let backend = options.iter().rfind(|(name, _)| *name == "backend");
    match subcommand(arguments)[..] {
        ["init", ..]
            if matches!(
                backend,
                Some((_, "0" | "f" | "F" | "false" | "False" | "FALSE"))
            ) =>
        {
            Mode::Stateless
        }
        []
        | [
            "fmt" | "get" | "login" | "logout" | "metadata" | "validate" | "version",
            ..,
        ]
        | ["providers", "lock" | "mirror", ..]
        | ["workspace", "show", ..] => Mode::Stateless,
        ["output" | "show", ..] | ["state", "list" | "pull" | "show", ..] => Mode::ReadOnly,
        _ => Mode::ReadWrite,
    }
}

fn subcommand<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    let words = arguments.iter().copied();
    words.filter(|word| !word.starts_with('-')).collect()
}

/// Splits `-name=value`. Go's flag parser accepts one or two dashes.
fn option(word: &str) -> Option<(&str, &str)> {
    let option = word.strip_prefix("--").or_else(|| word.strip_prefix('-'))?;
    Some(option.split_once('=').unwrap_or((option, "")))
}
