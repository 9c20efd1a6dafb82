//! The arguments of a `tofu` command, read as `tofu` reads them.
//!
//! A key request names neither the workspace nor the backend, so keyhost has to take both from the
//! command line. The parser accepts what is known to have one meaning in every supported version of
//! `tofu`, and reports anything else as a [doubt](CommandLine::doubt).

mod vocabulary;

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::ancestors::{Process, ancestors};
use super::environment::Environment;
use super::program::is_tofu;

/// The most programs that may stand between `tofu` and keyhost, such as a shell or `op run`.
const MAXIMUM_WRAPPERS: usize = 4;

/// The longest command or option name that a message quotes. A longer word may be a secret.
const MAXIMUM_QUOTED_LENGTH: usize = 32;

/// The arguments after the program's name. Empty if the caller is not `tofu`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct CommandLine {
    arguments: Vec<String>,
    /// The arguments from `TF_CLI_ARGS_<subcommand>` and then `TF_CLI_ARGS`.
    inherited: Vec<String>,
    /// Why these two lists may be wrong.
    #[serde(default)]
    doubt: Option<String>,
    /// The running `tofu` from which the arguments were read.
    #[serde(default)]
    pub(crate) process: Option<Process>,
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
            let (words, is_certain) = words(&text);
            line.inherited.extend(words);
            if !is_certain {
                line.doubt = Some(format!("{name} has shell syntax or an empty word"));
            }
        }
        line
    }

    /// The command line of the `tofu` that started this process, directly or through wrappers.
    pub(crate) fn of_tofu(environment: &Environment) -> Self {
        let mut last_read = None;
        let lines = ancestors().map(|(id, line)| {
            last_read = Some(id);
            line
        });

        let mut line = Self::among(lines, environment);
        if !line.arguments.is_empty() {
            line.process = last_read.and_then(Process::with_id);
        }
        line
    }

    /// `ancestors` has `None` for a process that cannot be read.
    fn among(
        ancestors: impl Iterator<Item = Option<(String, Vec<String>)>>,
        environment: &Environment,
    ) -> Self {
        let unreadable = |cause: &str| Self {
            doubt: Some(cause.to_owned()),
            ..Self::default()
        };
        let is_tofu = |word: &String| is_tofu(word.as_ref(), environment);

        for (distance, ancestor) in ancestors.enumerate() {
            let is_near = distance <= MAXIMUM_WRAPPERS;
            let (program, arguments) = match ancestor {
                Some(line) => line,
                None if is_near => {
                    return unreadable("the operating system does not show tofu's arguments");
                }
                None => break,
            };

            // The parent can be `tofu` under any name. A wrapper has keyhost's command instead.
            let may_be_tofu = distance == 0 && arguments.iter().all(|word| word != "external");
            if is_tofu(&program) || may_be_tofu && !parse(&arguments).subcommand().is_empty() {
                return if is_near {
                    Self::new(arguments, environment)
                } else {
                    unreadable("too many programs stand between tofu and keyhost")
                };
            }
        }
        Self::default()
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

    /// Why `tofu` may have other arguments than these.
    pub(crate) fn inexact(&self) -> Option<&str> {
        self.doubt.as_deref()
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

    /// Whether the command may write the state, or plans to.
    pub(crate) fn plans_or_writes(&self) -> bool {
        !self.only_reads_state() || self.words() == ["plan"]
    }

    /// Whether the command puts data into a state or plan, unlike `init` or `test`.
    pub(crate) fn stores_data(&self) -> bool {
        match self.words()[..] {
            ["test" | "force-unlock", ..] => false,
            ["workspace", "new", ..] => self.has("state"),
            _ => self.has("out") || !self.only_reads_state(),
        }
    }

    /// Whether the command may write the state, and has `-lock=false`.
    pub(crate) fn writes_without_lock(&self) -> bool {
        !self.only_reads_state() && self.flag("lock") == Some(false)
    }

    /// Whether the command may create a workspace, which gets an empty state in most backends.
    pub(crate) fn creates_workspace(&self) -> bool {
        match self.words()[..] {
            ["workspace", "new", ..] => true,
            ["workspace", "select", ..] => self.flag("or-create") == Some(true),
            _ => false,
        }
    }

    /// Whether the command needs all the module's variables. Users rarely give them to any other.
    pub(crate) fn evaluates_module(&self) -> bool {
        matches!(
            self.words()[..],
            ["plan" | "apply" | "destroy" | "refresh"] | ["import", ..]
        )
    }

    /// Whether the command works on the state alone, without the module's variables.
    pub(crate) fn only_edits_state(&self) -> bool {
        matches!(self.words()[..], ["state" | "taint" | "untaint", ..])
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
        operands
            .last()
            .is_some_and(|plan| directory.join(plan).is_file())
    }

    /// Whether `TF_CLI_ARGS…` names a state file or a resource for the command to work on.
    pub(crate) fn inherits_subject(&self) -> bool {
        let Parsed { words, options, .. } = parse(&self.inherited);
        !words.is_empty() || options.iter().any(|(name, _)| *name == "state")
    }

    /// Every option with its value, from the lowest precedence to the highest.
    pub(crate) fn options(&self) -> impl DoubleEndedIterator<Item = (&str, Option<&str>)> {
        self.parsed().options.into_iter()
    }

    /// The [options](Self::options) that have a value.
    pub(crate) fn assignments(&self) -> Vec<(&str, &str)> {
        self.options()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect()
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
        self.options()
            .filter(|(other, _)| *other == name)
            .filter_map(|(_, value)| value.map(str::to_owned))
            .collect()
    }

    /// `tofu` inserts the inherited arguments after the subcommand, and then parses the result.
    fn parsed(&self) -> Parsed<'_> {
        let own = parse(&self.arguments);
        let position = own
            .subcommand()
            .last()
            .and_then(|last| self.arguments.iter().position(|word| word == last));
        let end = match position {
            Some(position) => position + 1,
            None => self
                .arguments
                .iter()
                .take_while(|word| word.starts_with("-chdir="))
                .count(),
        };

        let (before, after) = self.arguments.split_at(end);
        parse(before.iter().chain(&self.inherited).chain(after))
    }
}

impl<'a> Parsed<'a> {
    /// Empty if the subcommand is unknown.
    fn subcommand(&self) -> &[&'a str] {
        &self.words[..vocabulary::subcommand_length(&self.words)]
    }

    fn suspect(&mut self, name: &str, problem: &str) {
        if self.doubt.is_none() {
            self.doubt = Some(format!("the option{} {problem}", quoted("-", name)));
        }
    }
}

/// Accepts options after operands. The versions of `tofu` that do not accept them fail there.
fn parse<'a>(arguments: impl IntoIterator<Item = &'a String>) -> Parsed<'a> {
    let mut arguments = arguments.into_iter().map(String::as_str).peekable();
    let mut parsed = Parsed::default();
    let mut has_ended = false;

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
    let is_name = name.len() <= MAXIMUM_QUOTED_LENGTH
        && name
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte == b'-');
    if is_name {
        format!(" `{prefix}{name}`")
    } else {
        String::new()
    }
}

/// Splits `text` as `tofu` does, which differs from a shell: `#` starts no comment, and a backslash
/// escapes every character inside double quotes too.
///
/// Also returns whether the result is certain. It is not if `text` has an empty word, an unclosed
/// quote, or shell syntax outside quotes, where `tofu` may drop the rest of the text.
fn words(text: &str) -> (Vec<String>, bool) {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut characters = text.chars();
    let mut quote = None;
    let mut is_certain = true;

    while let Some(character) = characters.next() {
        match (character, quote) {
            (_, Some(open)) if character == open => quote = None,
            ('\\', None | Some('"')) => match characters.next() {
                Some(escaped) => word.get_or_insert_default().push(escaped),
                None => is_certain = false,
            },
            ('"' | '\'', None) => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (' ' | '\t' | '\r' | '\n', None) => words.extend(word.take()),
            _ => {
                is_certain &= quote.is_some() || !";&|<>`()".contains(character);
                word.get_or_insert_default().push(character);
            }
        }
    }

    words.extend(word);
    is_certain &= quote.is_none() && words.iter().all(|word| !word.is_empty());
    (words, is_certain)
}

#[cfg(test)]
mod tests;
