use anyhow::Context;
use clap_complete::env::Shells;

use crate::cli::{COMPLETION_VARIABLE, Completions};
use crate::files;

/// Prints what makes a shell ask keyhost for completions.
pub(crate) fn run(command: &Completions) -> anyhow::Result<()> {
    let shells = Shells::builtins();
    let shell = shells.completer(&command.shell.to_string());
    let mut script = Vec::new();
    let registration = shell.context("unsupported shell")?;
    registration.write_registration(
        COMPLETION_VARIABLE,
        "keyhost",
        "keyhost",
        "keyhost",
        &mut script,
    )?;
    // Otherwise bash takes what stands in the name of a file for a command.
    let script = String::from_utf8(script)?.replace("complete -o ", "complete -o filenames -o ");
    files::print(script)
}
