//! A keyhost command as a message suggests it, before it gets the running command's options.

use clap::CommandFactory;
use clap::error::ErrorKind;

use crate::cli::Cli;
use crate::cli::help::affects;

const PROGRAM: &str = "keyhost ";

pub(super) struct Suggested<'a> {
    /// A command that runs before this one, with its `&&`, or else nothing.
    pub(super) preparation: &'a str,
    pub(super) kind: Kind,
    /// The first word after `keyhost`.
    pub(super) name: &'a str,
    /// The rest, as shell text.
    pub(super) arguments: &'a str,
}

/// The commands that take different options.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Credentials,
    Exec,
    /// `rekey` or `status`.
    Search,
    Retire,
    /// Any other `team` command.
    Team,
    Other,
}

impl<'a> Suggested<'a> {
    /// The commands of a pipeline. `None` if the text takes no options, or already has them.
    pub(super) fn pipeline(text: &'a str) -> Option<Vec<Self>> {
        // A damaged state is moved aside before it is replaced.
        let start = match text.find("&& keyhost state decrypt ") {
            Some(position) if text.starts_with("mv ") => position + "&& ".len(),
            _ => 0,
        };
        let (preparation, text) = text.split_at(start);

        let text = text.strip_prefix(PROGRAM)?;
        // Only a decrypted state is piped. In other commands, a `|` is part of a quoted name.
        let mut commands = match text.split_once(" | keyhost ") {
            Some((first, second)) if first.starts_with("state decrypt ") => {
                vec![Self::new(first), Self::new(second)]
            }
            _ => vec![Self::new(text)],
        };

        commands[0].preparation = preparation;

        let is_complete = text.contains(" -- keyhost ");
        (commands[0].loads_config() && !is_complete).then_some(commands)
    }

    fn new(text: &'a str) -> Self {
        let (name, arguments) = split(text);
        let (subcommand, _) = split(arguments);
        let kind = match (name, subcommand) {
            ("credentials", _) => Kind::Credentials,
            ("exec", _) => Kind::Exec,
            ("rekey" | "status", _) => Kind::Search,
            ("team", "retire") => Kind::Retire,
            ("team", _) => Kind::Team,
            _ => Kind::Other,
        };
        Self {
            preparation: "",
            kind,
            name,
            arguments,
        }
    }

    /// Some messages only name a command, as in "start `keyhost exec` again".
    fn loads_config(&self) -> bool {
        match self.name {
            "exec" => self.arguments.contains("-- tofu ") || self.arguments == "-- COMMAND",
            "external" | "" => false,
            "init" if self.arguments.starts_with("--print guard") => false,
            group @ ("credentials" | "state" | "team") => {
                let (subcommand, _) = split(self.arguments);
                affects("config", &format!("{group} {subcommand}"))
            }
            name => affects("config", name),
        }
    }

    /// Whether the command cannot be given a module, and so has to run in one.
    pub(super) fn needs_working_directory(&self) -> bool {
        matches!(self.name, "doctor" | "pin" | "pull" | "team")
    }

    /// Whether an option may be added. A message's own options win, and there can be only one
    /// migration.
    pub(super) fn lacks(&self, option: &str) -> bool {
        match split(option) {
            ("--migrate-from" | "--migrate-to", _) => !self.arguments.contains("--migrate-"),
            (name, _) => !self.arguments.split(' ').any(|word| word == name),
        }
    }

    /// Whether the arguments of `rekey` or `status` end where a first directory can follow.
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
            [.., option, _] if takes_value(option) => true,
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
        count += usize::from(Suggested::pipeline(plain).is_some());
        String::new()
    });
    count
}

/// Replaces each text in backquotes, and each indented command.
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

fn split(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}
