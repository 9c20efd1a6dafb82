//! Decides which of the running command's options a suggested [`Command`] takes.

use clap::CommandFactory;
use clap::error::ErrorKind;
use keyhost_secrets::message::Command;

use crate::cli::Cli;

/// One keyhost command of a pipeline, as the message spells it.
pub(super) struct SuggestedCommand<'a> {
    pub(super) option_set: OptionSet,
    /// The first word after `keyhost`.
    pub(super) name: &'a str,
    /// The rest, as shell text.
    pub(super) arguments: &'a str,
}

/// Which of the running command's options a suggested one takes, apart from the global ones.
#[derive(Clone, Copy)]
pub(super) enum OptionSet {
    /// `credentials` takes `--helper`.
    Credentials,
    /// `exec` takes the leases, the migration, its own flags, and the program that it runs.
    Exec,
    /// `rekey` and `status` take the leases, and the options and directories that select states.
    Search,
    /// `team retire` takes `--key`. It also runs `tofu`, so it takes that program and the leases.
    Retire,
    /// Any other `team` command takes `--key`.
    Team,
    Other,
}

impl<'a> SuggestedCommand<'a> {
    pub(super) fn new(command: &'a Command) -> Self {
        let name = command.name();
        let arguments = command.arguments();
        let (subcommand, _) = split_first_word(arguments);
        let option_set = match (name, subcommand) {
            ("credentials", _) => OptionSet::Credentials,
            ("exec", _) => OptionSet::Exec,
            ("rekey" | "status", _) => OptionSet::Search,
            ("team", "retire") => OptionSet::Retire,
            ("team", _) => OptionSet::Team,
            _ => OptionSet::Other,
        };
        Self {
            option_set,
            name,
            arguments,
        }
    }

    /// Whether the command cannot be given a module, and so has to run in one.
    pub(super) fn needs_working_directory(&self) -> bool {
        matches!(self.name, "doctor" | "pin" | "pull" | "team")
    }

    /// Whether `option`, such as `--key NAME`, may be added. A message's own options win, and there
    /// can be only one migration.
    pub(super) fn lacks(&self, option: &str) -> bool {
        match split_first_word(option) {
            ("--migrate-from" | "--migrate-to", _) => !self.arguments.contains("--migrate-"),
            (name, _) => !self.arguments.split(' ').any(|word| word == name),
        }
    }

    /// Whether the arguments of `rekey` or `status` end where a first directory can follow. Only
    /// the end is examined, so a message must put its own directories after its options.
    pub(super) fn lacks_directory(&self) -> bool {
        let words = shell_words::split(self.arguments).unwrap_or_default();
        let program = Cli::command();
        let takes_value = |word: &String| {
            program
                .find_subcommand(self.name)
                .into_iter()
                .chain([&program])
                .flat_map(clap::Command::get_arguments)
                .filter(|option| option.get_action().takes_values())
                .filter_map(clap::Arg::get_long)
                .any(|name| word.strip_prefix("--") == Some(name))
        };

        match &words[..] {
            [] => true,
            // The last word is the value of an option, as in `--migrate-from unencrypted`.
            [.., option, _] if takes_value(option) => true,
            // A flag can be followed by a directory. An option that awaits its value cannot.
            [.., last] => last.starts_with("--") && !takes_value(last),
        }
    }
}

/// Whether a command lacks a required operand, such as the public key of `keyhost team add`.
pub(super) fn is_unfinished(command: &Command) -> bool {
    let words = shell_words::split(&command.line()).unwrap_or_default();
    Cli::command()
        .try_get_matches_from(words)
        .is_err_and(|error| error.kind() == ErrorKind::MissingRequiredArgument)
}

fn split_first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}
