//! `keyhost state`: one module for each subcommand, and their shared helpers.

mod decrypt;
mod encrypt;
mod inspect;
mod rotate;
mod textconv;
mod verify;

mod batch;
mod check_option;
mod rewrite;
mod targets;

use crate::cli::{Global, State};

/// Runs the selected subcommand.
pub(crate) fn run(global: &Global, command: &State) -> anyhow::Result<()> {
    match command {
        State::Inspect(command) => inspect::run(command),
        State::Decrypt(command) => decrypt::run(global, command),
        State::Encrypt(command) => encrypt::run(global, command),
        State::Rotate(command) => rotate::run(global, command),
        State::Textconv(command) => textconv::run(global, command),
        State::Verify(command) => verify::run(global, command),
    }
}
