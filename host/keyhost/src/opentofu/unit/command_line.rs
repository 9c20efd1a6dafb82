//! The arguments of a `tofu` command, read as `tofu` reads them.
//!
//! A key request names neither the workspace nor the backend, so keyhost has to take both from the
//! command line. The parser accepts what is known to have one meaning in every supported version of
//! `tofu`, and reports anything else as a [doubt](CommandLine::doubt).

mod split;
mod vocabulary;

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::ancestors::ancestors;
use super::environment::Environment;
use crate::opentofu::tofu::program::is_tofu;

/// The most programs that may stand between `tofu` and keyhost, such as a shell or `op run`.
const MAXIMUM_WRAPPERS: usize = 4;

/// The arguments after the program's name. Empty if the caller is not `tofu`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct CommandLine {
    arguments: Vec<String>,
    /// The arguments from `TF_CLI_ARGS_<subcommand>` and then `TF_CLI_ARGS`.
    inherited: Vec<String>,
    /// Why these two lists may be wrong.
    #[serde(default)]
    doubt: Option<String>,
}

/// Omits the arguments, which can contain secrets.
impl std::fmt::Debug for CommandLine {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("CommandLine(…)")
    }
}

/// Arguments, sorted into options and other words.
#[derive(Default)]
struct Parsed<'a> {
    /// The subcommand as it was typed, and the operands.
    words: Vec<&'a str>,
    options: Vec<(&'a str, Option<&'a str>)>,
    doubt: Option<String>,
}

impl CommandLine {
    pub(crate) fn new(arguments: Vec<String>, environment: &Environment) -> Self {
        let suffix = parse(&arguments).subcommand().join("_").replace('-', "_");
        let mut line = Self {
            arguments,
            ..Self::default()
        };
        for name in [&format!("TF_CLI_ARGS_{suffix}"), "TF_CLI_ARGS"] {
            let text = environment.get(name).unwrap_or_default().to_string_lossy();
            let (words, is_certain) = split::words(&text);
            line.inherited.extend(words);
            if !is_certain {
                line.doubt = Some(format!("{name} has shell syntax or an empty word"));
            }
        }
        line
    }

    /// The command line of the `tofu` that started this process, directly or through wrappers.
    pub(crate) fn of_tofu(environment: &Environment) -> Self {
        let mut ancestors = ancestors().take(MAXIMUM_WRAPPERS + 1).peekable();
        if ancestors.peek().is_none() {
            return Self {
                doubt: Some("neither /proc nor `ps` shows the command line".to_owned()),
                ..Self::default()
            };
        }
        let mut ancestors = ancestors.enumerate();
        let tofu = ancestors.find(|(distance, (program, arguments))| {
            // The parent can be `tofu` under any name. A wrapper has keyhost's command instead.
            is_tofu(program.as_ref(), environment)
                || *distance == 0
                    && !parse(arguments).subcommand().is_empty()
                    && arguments.iter().all(|word| word != "external")
        });
        tofu.map_or_else(Self::default, |(_, (_, words))| {
            Self::new(words, environment)
        })
    }

    pub(crate) fn arguments(&self) -> &[String] {
        &self.arguments
    }

    /// The subcommand, with any alias resolved, and the operands.
    pub(crate) fn words(&self) -> Vec<&str> {
        let mut words = self.parsed().words;
        vocabulary::resolve_alias(&mut words);
        words
    }

    /// The first part of the command that keyhost does not understand. It quotes no value.
    pub(crate) fn doubt(&self) -> Option<String> {
        let parsed = self.parsed();
        let of_words = match self.words()[..] {
            [first, ..] if parsed.subcommand().is_empty() => {
                Some(format!("the command{} is unknown", quoted("", first)))
            }
            ["workspace", second, ..] if parsed.subcommand().len() == 1 => Some(format!(
                "the command{} is unknown",
                quoted("workspace ", second)
            )),
            ["workspace", _, _, _, ..] => Some("it names several workspaces".to_owned()),
            _ => None,
        };
        self.doubt.clone().or(parsed.doubt).or(of_words)
    }

    /// Whether the command is known never to replace an existing state's contents.
    pub(crate) fn only_reads_state(&self) -> bool {
        match self.words()[..] {
            ["init", ..] => !self.has("migrate-state") && !self.has("force-copy"),
            ["console" | "graph" | "plan" | "providers" | "workspace", ..] => true,
            _ => self.only_prints_state(),
        }
    }

    /// Whether the command prints data from a state or plan, and so needs no key to encrypt.
    pub(crate) fn only_prints_state(&self) -> bool {
        matches!(
            self.words()[..],
            ["output" | "show", ..] | ["state", "list" | "pull" | "show", ..]
        )
    }

    /// Whether the command applies a saved plan. `tofu` runs in `directory`.
    pub(crate) fn applies_saved_plan(&self, directory: &Path) -> bool {
        let ["apply", operands @ ..] = &self.words()[..] else {
            return false;
        };
        // `ps` splits an argument that has spaces.
        (0..operands.len()).any(|start| directory.join(operands[start..].join(" ")).is_file())
    }

    /// Every option with its value, from the lowest precedence to the highest.
    pub(crate) fn options(&self) -> impl DoubleEndedIterator<Item = (&str, Option<&str>)> {
        self.parsed().options.into_iter()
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

    /// All values of an option that takes one.
    pub(crate) fn values(&self, name: &str) -> Vec<String> {
        let named = self.options().filter(|(other, _)| *other == name);
        named.filter_map(|(_, it)| it.map(str::to_owned)).collect()
    }

    /// `tofu` inserts the inherited arguments after the subcommand, and then parses the result.
    fn parsed(&self) -> Parsed<'_> {
        let own = parse(&self.arguments);
        let last = own.subcommand().last();
        let position = last.and_then(|last| self.arguments.iter().position(|word| word == last));
        let global = self
            .arguments
            .iter()
            .take_while(|it| it.starts_with("-chdir="));
        let (before, after) = self
            .arguments
            .split_at(position.map_or(global.count(), |it| it + 1));
        parse(before.iter().chain(&self.inherited).chain(after))
    }
}

impl<'a> Parsed<'a> {
    /// Empty if the subcommand is unknown.
    fn subcommand(&self) -> &[&'a str] {
        &self.words[..vocabulary::subcommand_length(&self.words)]
    }

    fn suspect(&mut self, name: &str, problem: &str) {
        let describe = || format!("the option{} {problem}", quoted("-", name));
        self.doubt.get_or_insert_with(describe);
    }
}

/// Accepts options after operands. The versions of `tofu` that do not accept them fail there.
fn parse<'a>(arguments: impl IntoIterator<Item = &'a String>) -> Parsed<'a> {
    let mut arguments = arguments.into_iter().map(String::as_str).peekable();
    let (mut parsed, mut has_ended) = (Parsed::default(), false);
    while let Some(word) = arguments.next() {
        match option(word) {
            None => parsed.words.push(word),
            Some(("", None)) => has_ended = true,
            Some((name, mut value)) => {
                let takes_value = vocabulary::takes_value(name);
                if takes_value == Some(true) && value.is_none() {
                    // Some versions remove options such as `-no-color` before they look for values.
                    value = arguments.next_if(|next| option(next).is_none());
                }
                match (takes_value, value) {
                    _ if has_ended => parsed.suspect(name, "follows `--`"),
                    (None, _) => parsed.suspect(name, "is unknown"),
                    (Some(true), None) => parsed.suspect(name, "has no value"),
                    (Some(_), _) => {}
                }
                parsed.options.push((name, value));
            }
        }
    }
    parsed
}

/// Splits `-name=value`. Go's flag parser accepts one or two dashes, and `-` is an operand.
fn option(word: &str) -> Option<(&str, Option<&str>)> {
    let option = word.strip_prefix('-').filter(|rest| !rest.is_empty())?;
    let option = option.strip_prefix('-').unwrap_or(option);
    Some(match option.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (option, None),
    })
}

/// A name for a message, after a space. Empty if the word may be a misplaced secret instead.
fn quoted(prefix: &str, name: &str) -> String {
    let is_name = name.len() <= 32 && name.bytes().all(|it| it.is_ascii_lowercase() || it == b'-');
    match is_name {
        true => format!(" `{prefix}{name}`"),
        false => String::new(),
    }
}

#[cfg(test)]
mod tests;
