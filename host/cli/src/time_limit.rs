//! A command that a client waits for without a limit of its own.

use std::process;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use crate::{background, stderr};

/// The limit counts while this lives.
pub(crate) struct Running(#[allow(dead_code)] Sender<()>);

/// Ends the process with an error when the limit is over. What is stored is
/// stored in one step, so that an end at any point loses nothing.
pub(crate) fn start(limit: Duration, action: String) -> anyhow::Result<Running> {
    start_with_message(
        limit,
        format!("{action} timed out after {limit:?}\nhelp: to wait longer, raise --time-limit"),
    )
}

/// Like [`start`], with the whole error message.
pub(crate) fn start_with_message(limit: Duration, message: String) -> anyhow::Result<Running> {
    let (running, ended) = mpsc::channel();
    background::start(move || {
        if ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
            stderr::error(&anyhow::Error::msg(message));
            process::exit(1);
        }
    })?;
    Ok(Running(running))
}
