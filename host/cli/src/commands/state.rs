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

use keyhost::TargetName;

use crate::cli::{Global, State, StateFiles};
use crate::global::Search;

/// Runs the selected subcommand.
pub(crate) fn run(global: &Global, command: &State) -> anyhow::Result<()> {
    let for_files = |files: &StateFiles| match files.target {
        Some(TargetName::Remote(_) | TargetName::Storage) => global.clone(),
        _ => global.searching(Search::States),
    };
    match command {
        State::Inspect(command) => inspect::run(command),
        State::Decrypt(command) => decrypt::run(&for_files(&command.files), command),
        State::Encrypt(command) => encrypt::run(&for_files(&command.files), command),
        State::Rotate(command) => rotate::run(&for_files(&command.files), command),
        State::Textconv(command) => textconv::run(&global.searching(Search::States), command),
        State::Verify(command) => verify::run(&for_files(&command.files), command),
    }
}
