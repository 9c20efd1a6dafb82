use anyhow::Context;
use clap_complete::env::Shells;

use crate::cli::{COMPLETION_VARIABLE, Completions};
use crate::files;

/// Prints the script that makes a shell request completions from keyhost.
pub(crate) fn run(command: &Completions) -> anyhow::Result<()> {
    let shells = Shells::builtins();
    let shell = shells
        .completer(&command.shell.to_string())
        .context("unsupported shell")?;

    let mut script = Vec::new();
    shell.write_registration(
        COMPLETION_VARIABLE,
        "keyhost",
        "keyhost",
        "keyhost",
        &mut script,
    )?;

    // Without `-o filenames`, bash inserts file names unquoted, and would run shell syntax in them.
    let script = String::from_utf8(script)?.replace("complete -o ", "complete -o filenames -o ");
    files::print(script)
}
