//! Finds and parses the commands that messages suggest, before [`super::Advice`] completes them.
//!
//! A message has a command in backquotes, or on a line of its own that is indented by two spaces.
//! This is not a shell parser. It knows only the shapes that keyhost's own messages have, such as:
//!
//! ```text
//! keyhost rekey --migrate-from unencrypted
//! keyhost state decrypt errored.tfstate | keyhost exec -- tofu state push -
//! ```
//!
//! A text that does not start like these is printed as it is, so a message with a new shape needs a
//! case here. The transcripts in `tests/transcripts/advice` run the completed commands.

use clap::CommandFactory;
use clap::error::ErrorKind;

use crate::cli::Cli;
use crate::cli::help::affects;

const PROGRAM: &str = "keyhost ";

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
    /// The commands of a pipeline. `None` if the text takes no options, or already has them.
    pub(super) fn pipeline(text: &'a str) -> Option<Vec<Self>> {
        let text = text.strip_prefix(PROGRAM)?;
        // Only a decrypted state is piped. In other commands, a `|` is part of a quoted name.
        let commands = match text.split_once(" | keyhost ") {
            Some((first, second)) if first.starts_with("state decrypt ") => {
                vec![Self::new(first), Self::new(second)]
            }
            _ => vec![Self::new(text)],
        };

        // Completion puts `keyhost exec … --` in front of a command that needs leases.
        let is_complete = text.contains(" -- keyhost ");
        (commands[0].takes_options() && !is_complete).then_some(commands)
    }

    fn new(text: &'a str) -> Self {
        let (name, arguments) = split_first_word(text);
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

    /// Whether the user is meant to run this text, and `--config` affects the command. A text that
    /// starts with a global option has its options already, and `affects` knows no such command.
    fn takes_options(&self) -> bool {
        match self.name {
            // A message may only name `exec`, as in "start `keyhost exec` again". One that suggests
            // it spells out `tofu`, which completion replaces with Terragrunt in a unit, or has the
            // placeholder `COMMAND`.
            "exec" => self.arguments.contains("-- tofu ") || self.arguments == "-- COMMAND",
            // Only `tofu` runs `external`, and an empty name would match every command.
            "external" | "" => false,
            // The guard file is the same for every configuration.
            "init" if self.arguments.starts_with("--print guard") => false,
            group @ ("credentials" | "state" | "team") => {
                let (subcommand, _) = split_first_word(self.arguments);
                affects("config", &format!("{group} {subcommand}"))
            }
            name => affects("config", name),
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
pub(super) fn is_unfinished(text: &str) -> bool {
    let words = shell_words::split(text).unwrap_or_default();
    text.starts_with(PROGRAM)
        && Cli::command()
            .try_get_matches_from(words)
            .is_err_and(|error| error.kind() == ErrorKind::MissingRequiredArgument)
}

/// How many commands in a text take options.
pub(super) fn count_commands(text: &str) -> usize {
    let mut count = 0;
    replace_commands(text, |plain| {
        count += usize::from(SuggestedCommand::pipeline(plain).is_some());
        String::new()
    });
    count
}

/// Calls `replace` on each text in backquotes, whether or not it is a command, and on each indented
/// command.
pub(super) fn replace_commands(text: &str, mut replace: impl FnMut(&str) -> String) -> String {
    let mut lines = Vec::new();
    for line in text.split('\n') {
        if let Some(command) = line.strip_prefix("  ")
            && command.starts_with(PROGRAM)
        {
            lines.push(format!("  {}", replace(command)));
        } else {
            let mut parts: Vec<_> = line.split('`').map(str::to_owned).collect();
            for quoted in parts.iter_mut().skip(1).step_by(2) {
                *quoted = replace(quoted);
            }
            lines.push(parts.join("`"));
        }
    }
    lines.join("\n")
}

fn split_first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}
