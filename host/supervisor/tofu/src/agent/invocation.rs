//! Classifies the command that `keyhost exec` runs by how it uses states and plans.
//!
//! keyhost has to know in advance which keys to unlock: `tofu validate` needs none, `tofu output`
//! only decrypts, and `tofu apply` also encrypts. That is the command's [`Mode`]. If in doubt, the
//! mode allows more: an unknown subcommand may write, and an unknown program may start `tofu`.
//!
//! A check that must cover every possible write therefore uses the mode. The other notions of
//! writing are narrower:
//!
//! - [`CommandLine::stores_data`] is for a check that should spare commands such as `init`.
//! - [`Invocation::may_write`] says whether a target needs what accompanies a write: copies of its
//!   metadata, and the check of the module's own `encryption` block.
//! - `changes_state` is a guess, which only affects what is prefetched.
//!
//! A *unit* is one state with its configuration.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_config::target::TargetName;
use keyhost_keys::error::Result;

use super::secrets::check_hidden;
use super::{Agent, Session};
use crate::state_resolution::ancestors::Position;
use crate::state_resolution::command_check::check_command;
use crate::state_resolution::command_line::CommandLine;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::program;
use crate::state_resolution::resolver::Unit;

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

/// The parts of a command line that concern encryption.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Invocation {
    /// How the command uses states.
    pub mode: Mode,
    /// The value of `-chdir`, or an empty path for the working directory.
    pub directory: PathBuf,
    /// Whether the command has the option `-out`, directly or through `TF_CLI_ARGS`.
    pub saves_plan: bool,
    /// Whether the subcommand usually writes the state. This is only a guess, from which `prefetch`
    /// predicts the state's next metadata.
    pub(super) changes_state: bool,
    /// Whether the subcommand is `plan`, or Terragrunt's `run plan`.
    is_plan: bool,
    pub(super) is_terragrunt: bool,
    pub(crate) program: OsString,
    pub(crate) command: CommandLine,
}

impl Invocation {
    /// Classifies a program and its arguments.
    pub fn new(command: &[OsString]) -> Self {
        // Bytes that are not UTF-8 are replaced, as when the agent reads the running `tofu`'s
        // arguments.
        let arguments = command.iter().skip(1).map(|word| word.to_string_lossy());
        let environment = Environment::current();
        let line = CommandLine::new(arguments.map(String::from).collect(), &environment);

        // Unlike `Self::is_tofu`, this is also true for a subcommand that needs no key.
        let has_tofu_program = command
            .first()
            .is_some_and(|first| program::is_tofu(first, &environment));
        let program = command
            .first()
            .and_then(|program| Path::new(program).file_name()?.to_str());
        let first = line.arguments().first().map(String::as_str);
        let mode = match (program, first) {
            (Some("terraform"), _) => Mode::Terraform,
            _ if has_tofu_program => tofu_mode(&line),
            // These format files, check them or print help. Any other is assumed to start `tofu`.
            (Some("terragrunt"), Some("hcl" | "hclfmt" | "fmt" | "--version" | "--help")) => {
                Mode::Stateless
            }
            _ => Mode::Wrapper,
        };

        let directory = if has_tofu_program {
            line.values("chdir").pop()
        } else {
            // Another program has its own syntax, but may pass this option on to `tofu`.
            line.arguments()
                .iter()
                .find_map(|word| Some(word.strip_prefix("-chdir=")?.to_owned()))
        };
        // A wrapper may create the directory, or start `tofu` somewhere else.
        let directory = directory
            .map(|path| exact_directory(command, &path))
            .filter(|path| mode != Mode::Wrapper || path.is_dir());

        Self {
            mode,
            directory: directory.unwrap_or_default(),
            saves_plan: line.has("out"),
            is_plan: matches!(line.words()[..], ["plan", ..] | ["run", "plan", ..]),
            is_terragrunt: program == Some("terragrunt"),
            changes_state: matches!(
                line.words()[..],
                ["apply" | "destroy" | "import" | "taint" | "untaint", ..]
                    | ["state", "mv" | "push" | "replace-provider" | "rm", ..]
            ),
            program: command.first().cloned().unwrap_or_default(),
            command: line,
        }
    }

    /// The file that `tofu state push` reads, relative to [`Invocation::directory`].
    pub(crate) fn pushed_file(&self) -> Option<PathBuf> {
        match self.command.words()[..] {
            ["state", "push", file] if self.is_tofu() => Some(file.into()),
            _ => None,
        }
    }

    /// Whether the command has the option `-force`.
    pub(crate) fn is_forced(&self) -> bool {
        self.command.flag("force") == Some(true)
    }

    /// Whether the command is `tofu test`, which ignores all encryption settings.
    pub(crate) fn is_test(&self) -> bool {
        self.mode == Mode::Stateless && self.command.words().first() == Some(&"test")
    }

    /// Whether the command is `tofu`, needs all the module's variables, and has no option that sets
    /// any.
    pub(crate) fn needs_variables_from_module(&self) -> bool {
        let command = &self.command;
        self.is_tofu()
            && command.evaluates_module()
            && !command.has("var")
            && !command.has("var-file")
    }

    /// The unit that the command works on. The arguments count only if the command is `tofu`
    /// itself.
    pub(crate) fn unit(&self, agent: &Agent) -> Result<Unit> {
        let mut caller = agent.caller(&self.directory);
        if self.is_tofu() {
            caller = caller.running(self.command.clone());
        }

        // The gate would refuse the command too, but only after `exec` has prompted for its keys.
        let unit = agent.resolve(&caller)?;
        check_command(&agent.resolver.lookup, &unit, &caller)?;
        Ok(unit)
    }

    /// [`Invocation::directory`] as a path that can be opened, which an empty one cannot.
    fn module(&self) -> PathBuf {
        self.directory.join(".")
    }

    /// Whether the command is `tofu` itself, working on the state of [`Invocation::directory`]. It
    /// is false for a [`Mode::Stateless`] subcommand such as `tofu validate`.
    pub fn is_tofu(&self) -> bool {
        matches!(self.mode, Mode::ReadWrite | Mode::ReadOnly)
    }

    /// Whether the command is expected to write this target. Some backends create an empty state
    /// even for a read, so this must never decide whether data is encrypted.
    pub(crate) fn may_write(&self, target: &TargetName) -> bool {
        match (self.mode, target) {
            (Mode::ReadOnly, _) => false,
            (Mode::ReadWrite, TargetName::Plan) => self.saves_plan,
            (Mode::ReadWrite, _) => !self.is_plan,
            _ => true,
        }
    }
}

/// Whether the command is a `tofu workspace` that accesses no state: a listing, or one that
/// names another workspace than its unit's. `tofu` still requests the current workspace's key.
pub fn only_manages_workspaces(invocation: &Invocation, agent: &Agent) -> bool {
    if !invocation.is_tofu() {
        return false;
    }

    match invocation.command.words()[..] {
        ["workspace", "list"] => true,
        // If the command accesses the named workspace's state, as `delete` usually does, the
        // unit is that workspace. Otherwise the unit is the current one.
        ["workspace", _, name] => invocation
            .unit(agent)
            .is_ok_and(|unit| unit.workspace != name),
        _ => false,
    }
}

/// Like [`Agent::unlock`], for [`command_session`].
///
/// # Errors
/// As for [`Agent::unlock`] and [`command_session`].
pub fn unlock_command(invocation: &Invocation, agent: &Agent) -> Result<()> {
    let unit = invocation.unit(agent)?;
    agent.unlock_unit(&unit).inspect_err(|_| {
        // The user may lack the key of the current workspace, and want to work in another one.
        if invocation.is_tofu() && !only_manages_workspaces(invocation, agent) {
            agent.suggest_workspace(&unit, &invocation.command);
        }
    })
}

/// Fails if `tofu` would use a variable's default because `exec` hides its secret `TF_VAR_…`.
/// The agent checks that when `tofu` requests a new key, so call this if it will request none.
pub fn check_hidden_variables(invocation: &Invocation, agent: &Agent) -> Result<()> {
    // `tofu` inherits none of the hidden values, and no other variable matters to the check.
    let tofu_environment = Environment::default();
    check_hidden(
        agent,
        &invocation.module(),
        &invocation.command,
        &tofu_environment,
    )
}

/// Like [`Agent::module`], for the workspace and the backend that the command names.
///
/// # Errors
/// As for [`Agent::module`], and if the command writes states that need different keys.
pub fn command_session(invocation: &Invocation, agent: &Agent) -> Result<Arc<Session>> {
    Ok(agent.session(&invocation.unit(agent)?.loaded))
}

/// Whether the command is a `tofu` that changes nothing, and prints data for another program.
pub fn prints_for_program(invocation: &Invocation) -> bool {
    if matches!(invocation.mode, Mode::Terraform | Mode::Wrapper) {
        return false;
    }

    match invocation.command.words()[..] {
        ["graph", ..] | ["state", "list" | "pull", ..] | ["workspace", "list" | "show"] => true,
        ["output" | "show" | "validate", ..] | ["state", "show", ..] | ["providers", "schema"] => {
            invocation.command.has("json") || invocation.command.has("raw")
        }
        _ => false,
    }
}

/// The command of the `tofu` that started this process, if one did.
pub fn calling_tofu() -> Option<Invocation> {
    let line = CommandLine::of_tofu(&Position::current(), &Environment::current());
    if line.arguments().is_empty() {
        return None;
    }

    // `arguments` leaves out those in `TF_CLI_ARGS`, which `new` adds again.
    let mut command = vec![OsString::from("tofu")];
    command.extend(line.arguments().iter().map(OsString::from));
    Some(Invocation::new(&command))
}

/// The value of `-chdir` that was parsed as `text`, with its original bytes if they are not UTF-8.
fn exact_directory(command: &[OsString], text: &str) -> PathBuf {
    command
        .iter()
        .filter_map(|word| word.as_bytes().strip_prefix(b"-chdir="))
        .map(OsStr::from_bytes)
        .find(|path| path.to_string_lossy() == text)
        .unwrap_or(text.as_ref())
        .into()
}

/// The mode that serves every version of `tofu`. OpenTofu 1.13 has a new parser, so a command can
/// have two *readings*, for example if an argument has white space around it.
fn tofu_mode(line: &CommandLine) -> Mode {
    let mode = mode_of_reading(line);
    match line.other_reading() {
        Some(other) if mode_of_reading(&other) != mode => Mode::ReadWrite,
        _ => mode,
    }
}

fn mode_of_reading(line: &CommandLine) -> Mode {
    if line.asks_for_help() {
        return Mode::Stateless;
    }

    match line.words()[..] {
        ["init", ..] if line.flag("backend") == Some(false) => Mode::Stateless,
        []
        | [
            "completion" | "fmt" | "get" | "help" | "login" | "logout" | "metadata" | "test"
            | "validate" | "version",
            ..,
        ]
        | ["providers", "lock" | "mirror", ..]
        | ["workspace", "show", ..] => Mode::Stateless,
        _ if line.only_prints_state() => Mode::ReadOnly,
        _ => Mode::ReadWrite,
    }
}
