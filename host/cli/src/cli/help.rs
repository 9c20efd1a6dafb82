//! Adds groups and examples to clap's help, and hides the global options that a command ignores.
//!
//! Arguments are always parsed with the plain definitions. So every global option is accepted
//! everywhere, and a command that shows no help does none of this work.

mod examples;
mod groups;
pub(crate) mod options;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fmt::Write;

use clap::builder::{StyledStr, Styles};
use clap::error::ErrorKind;
use clap::{Command, CommandFactory};

use super::Cli;
pub(crate) use groups::grouped;

/// If `error` is the help for `arguments`, replaces it with the complete help.
pub(crate) fn complete(error: clap::Error, arguments: &[OsString]) -> clap::Error {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let mut program = groups::list_in_help(documented());
            let result = program.try_get_matches_from_mut(arguments);
            result.err().unwrap_or(error)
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
        let name = option.get_long().filter(|_| option.is_global_set());
        match name.is_some_and(|name| !options::affects(name, path)) {
            true => option.hide(true),
            false => option,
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
    let (mut text, header, literal) = (StyledStr::new(), styles.get_header(), styles.get_literal());
    // Writing to a `StyledStr` cannot fail.
    let _ = write!(text, "{header}Examples:{header:#}");
    for (purpose, line) in examples::of(path) {
        let _ = write!(text, "\n  # {purpose}\n  {literal}{line}{literal:#}");
    }
    text
}
