//! A command that a client waits for without a limit of its own.

use std::fs::File;
use std::process;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use rustix::process::getpgrp;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};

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
    let terminal = Terminal::save();
    background::start(move || {
        if ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
            terminal.iter().for_each(Terminal::restore);
            stderr::error(&anyhow::Error::msg(message));
            process::exit(1);
        }
    })?;
    Ok(Running(running))
}

/// The terminal's settings before any prompt, which has no chance to restore them after a timeout.
struct Terminal {
    device: File,
    settings: Termios,
}

impl Terminal {
    fn save() -> Option<Self> {
        let device = File::open("/dev/tty").ok()?;
        let settings = tcgetattr(&device).ok()?;
        Some(Self { device, settings })
    }

    /// Also discards a half-typed passphrase, which the shell would otherwise read.
    fn restore(&self) {
        let is_changed =
            tcgetattr(&self.device).is_ok_and(|now| now.local_modes != self.settings.local_modes);
        // A background process would be stopped.
        if is_changed && tcgetpgrp(&self.device) == Ok(getpgrp()) {
            let _ = tcsetattr(&self.device, OptionalActions::Flush, &self.settings);
        }
    }
}
