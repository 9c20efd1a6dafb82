//! Adds groups and examples to clap's help, and hides the global options that a command ignores.
//!
//! Arguments are always parsed with the plain definitions. So every global option is accepted
//! everywhere, and a command that shows no help does none of this work.

mod examples;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fmt::Write;

use clap::builder::{StyledStr, Styles};
use clap::error::ErrorKind;
use clap::{Command, CommandFactory};

use super::Cli;

/// Each group's heading and the names of its commands.
#[rustfmt::skip]
const GROUPS: [(&str, &[&str]); 6] = [
    ("Set up encryption", &["init", "team", "doctor"]),
    ("Run tofu and supply its secrets", &["exec", "external", "credentials"]),
    ("Check and re-encrypt states", &["status", "rekey", "state"]),
    ("Use components", &["components", "inspect", "add", "pull", "pin", "precompile", "provide"]),
    ("Write and publish components", &["new", "bindings", "componentize", "compliance", "push"]),
    ("Get help", &["help", "man", "differences", "completions"]),
];

/// For a command that loads the configuration.
const CONFIG: Set = &["config", "var", "var-file"];
/// For a command that compiles components.
const CACHE: Set = &["cache-dir"];
/// For a command that runs components.
const LOG: Set = &["log"];
/// For a command that decrypts states or plans. No recovery key or team key protects tokens.
const DECRYPT: Set = &["recovery-identity", "allow-retired"];
/// `doctor` decrypts only a sample that it has just encrypted, which cannot be retired.
const RECOVERY: Set = &["recovery-identity"];
/// For a command that reports warnings, or errors in its input.
const COLOR: Set = &["color"];
const TEAM_KEY: Set = &["key"];
const HELPER: Set = &["helper"];
const TIME_LIMIT: Set = &["time-limit"];

/// The options of each command that has no subcommands. They include those that `team` and
/// `credentials` declare for their subcommands.
#[rustfmt::skip]
const USED: &[(&str, &[Set])] = &[
    ("add",                 &[COLOR, CONFIG, CACHE, LOG]),
    ("bindings",            &[COLOR]),
    ("completions",         &[]),
    ("compliance",          &[COLOR, CONFIG, CACHE, LOG]),
    ("componentize",        &[COLOR]),
    ("components",          &[COLOR]),
    ("credentials forget",  &[COLOR, CONFIG, CACHE, LOG, HELPER, TIME_LIMIT]),
    ("credentials get",     &[COLOR, CONFIG, CACHE, LOG, HELPER, TIME_LIMIT]),
    ("credentials install", &[COLOR, CONFIG, HELPER]),
    ("credentials list",    &[COLOR, CONFIG, CACHE, LOG, HELPER, TIME_LIMIT]),
    ("credentials migrate", &[COLOR, CONFIG, CACHE, LOG, HELPER]),
    ("credentials store",   &[COLOR, CONFIG, CACHE, LOG, HELPER, TIME_LIMIT]),
    ("differences",         &[]),
    ("doctor",              &[COLOR, CONFIG, CACHE, LOG, RECOVERY]),
    ("exec",                &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("external",            &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("init",                &[COLOR, CONFIG]),
    ("inspect",             &[COLOR, CONFIG, CACHE, LOG]),
    ("man",                 &[]),
    ("new",                 &[COLOR]),
    ("pin",                 &[COLOR, CONFIG, CACHE, LOG]),
    ("precompile",          &[COLOR, CONFIG, CACHE]),
    ("provide",             &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("pull",                &[COLOR, CONFIG, CACHE]),
    ("push",                &[COLOR, CACHE, LOG]),
    ("rekey",               &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("state decrypt",       &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("state encrypt",       &[COLOR, CONFIG, CACHE, LOG]),
    ("state inspect",       &[COLOR]),
    ("state rotate",        &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("state textconv",      &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("state verify",        &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("status",              &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("team add",            &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team convert",        &[COLOR, CONFIG, CACHE, LOG]),
    ("team init",           &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team list",           &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team merge",          &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team remove",         &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team retire",         &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team rotate",         &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team verify",         &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
];

/// If `error` is the help for `arguments`, replaces it with the complete help.
pub(crate) fn complete(error: clap::Error, arguments: &[OsString]) -> clap::Error {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            list_in_help(documented())
                .try_get_matches_from_mut(arguments)
                .err()
                .unwrap_or(error)
        }
        _ => error,
    }
}

/// The program's definition, in which each command has its examples and shows only the global
/// options that affect it.
pub(crate) fn documented() -> Command {
    let mut program = Cli::command();
    // This copies the global options into each command, where they can be hidden separately.
    program.build();
    document(program, "")
}

/// `path` is the command's name after `keyhost`, such as `team add`.
fn document(command: Command, path: &str) -> Command {
    let command = command.mut_subcommands(|child| match child.get_name() {
        "help" => child,
        name => {
            let path = format!("{path} {name}");
            document(child, path.trim_start())
        }
    });

    let command = command.mut_args(|option| {
        if option.is_global_set() && option.get_long().is_some_and(|name| !affects(name, path)) {
            option.hide(true)
        } else {
            option
        }
    });

    let examples = examples_section(path, command.get_styles());
    let text = match command.get_after_help() {
        Some(notes) => format!("{}\n\n{}", notes.ansi(), examples.ansi()).into(),
        None => examples,
    };
    command.after_help(text)
}

fn examples_section(path: &str, styles: &Styles) -> StyledStr {
    let mut text = StyledStr::new();
    let header = styles.get_header();
    let literal = styles.get_literal();

    // Writing to a `StyledStr` cannot fail.
    let _ = write!(text, "{header}Examples:{header:#}");
    for (purpose, line) in examples::of(path) {
        let _ = write!(text, "\n  # {purpose}\n  {literal}{line}{literal:#}");
    }
    text
}

/// Each group's heading and commands. A build may lack some commands.
pub(crate) fn grouped(program: &Command) -> impl Iterator<Item = (&'static str, Vec<&Command>)> {
    GROUPS.into_iter().map(|(heading, names)| {
        let commands = names
            .iter()
            .filter_map(|name| program.find_subcommand(name));
        (heading, commands.collect())
    })
}

/// Replaces the flat list of commands in the program's help, because clap has no groups.
fn list_in_help(program: Command) -> Command {
    let styles = program.get_styles();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let width = program
        .get_subcommands()
        .map(|command| command.get_name().len())
        .max()
        .unwrap_or(0);

    let mut list = StyledStr::new();
    let mut separator = "";
    for (heading, commands) in grouped(&program) {
        // Writing to a `StyledStr` cannot fail.
        let _ = write!(list, "{separator}{header}{heading}:{header:#}");
        for command in commands {
            let name = command.get_name();
            let about = command.get_about().cloned().unwrap_or_default();
            let _ = write!(list, "\n  {literal}{name:width$}{literal:#}  {about}");
        }
        separator = "\n\n";
    }

    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{{before-help}}\
         {header}Global options:{header:#}\n{{options}}{{after-help}}"
    );
    program.before_help(list).help_template(template)
}

/// The long names of related options.
type Set = &'static [&'static str];

/// Whether an option affects the command at `path`, or any of its subcommands.
pub(crate) fn affects(option: &str, path: &str) -> bool {
    let is_below = |command: &str| {
        let rest = command.strip_prefix(path);
        path.is_empty() || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };

    USED.iter()
        .filter(|(command, _)| is_below(command))
        .flat_map(|(_, sets)| *sets)
        .any(|set| set.contains(&option))
}
