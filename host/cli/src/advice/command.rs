//! Writes a suggested command as a line of shell text, with a `cd` if it must run elsewhere.
//!
//! A `cd` moves the user's shell, which would break the next suggested command. So the form depends
//! on whether the output has [`OtherCommands`]:
//!
//! ```text
//! Absent     cd prod && keyhost doctor      no subshell, because fish has none
//! Present    (cd prod && keyhost doctor)
//! Possible   cd prod && keyhost doctor      and later commands get `cd /absolute/path &&`
//! ```
//!
//! `base` is the user's working directory, and `entered` is the target of the `cd`, if there is
//! one. [`super::words`] writes the command itself, with its options.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use keyhost_config::lookup::relative_to;
use keyhost_secrets::message::Command;

use super::suggested::{OptionSet, SuggestedCommand, is_unfinished};
use super::words::operand;
use super::{CommandContext, OtherCommands};

/// Whether this process has written a command that leaves the user's shell in another directory.
/// Every later command then starts with a `cd` to an absolute path, so that it works whether or not
/// the user has seen and run the earlier one. So complete commands in the order of their output.
static HAS_MOVED: AtomicBool = AtomicBool::new(false);

impl CommandContext {
    /// Completes a command or a pipeline.
    pub(crate) fn command(&self, plain: &Command) -> String {
        // A subshell would keep the user from appending a missing operand, such as the public key
        // of `team add`.
        if self.other_commands == OtherCommands::Present && !is_unfinished(plain) {
            return self.script_line(plain);
        }

        let line = self.line_without_subshell(plain);
        if self.other_commands != OtherCommands::Absent && line.starts_with("cd ") {
            HAS_MOVED.store(true, Ordering::Relaxed);
        }
        line
    }

    /// Like [`Self::command`], for a script whose next line must start in the same directory.
    pub(crate) fn script_line(&self, plain: &Command) -> String {
        let line = self.line_without_subshell(plain);
        if line.starts_with("cd ") {
            return format!("({line})");
        }
        line
    }

    fn line_without_subshell(&self, plain: &Command) -> String {
        let commands = Vec::from_iter(plain.pipeline().map(SuggestedCommand::new));

        // If the message is about one team key file, `team` commands have advice that selects it.
        // They are never part of a longer pipeline, so the first command decides.
        if let Some(advice) = &self.for_team
            && matches!(commands[0].option_set, OptionSet::Team | OptionSet::Retire)
        {
            return advice.pipeline(&commands);
        }

        // A command such as `doctor` or `team` cannot be given a module, so it has to run in it.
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
            return format!("cd {} && {line}", operand(self.run_directory()));
        }
        match &self.entered {
            Some(path) => format!("cd {} && {line}", operand(&relative_to(&self.base, path))),
            None => line,
        }
    }
}
