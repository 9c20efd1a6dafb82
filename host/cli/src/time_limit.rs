//! A timeout for commands that a client waits for, and that must not hang.

use std::fs::File;
use std::process;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use keyhost_secrets::message::{Message, advice, command, message};
use keyhost_secrets::process_group;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};

use crate::{background, stderr};

/// Cancels the timeout when dropped.
pub(crate) struct TimeoutGuard(#[allow(dead_code)] Sender<()>);

/// Exits the process with an error once `limit` has elapsed. Stored data is written atomically, so
/// exiting at any point loses nothing.
pub(crate) fn start(limit: Duration, action: String) -> anyhow::Result<TimeoutGuard> {
    start_with_message(
        limit,
        message!(
            "{action} timed out after {limit:?}",
            help = "to wait longer, raise --time-limit"
        ),
    )
}

/// Like [`start`], with a custom error message.
pub(crate) fn start_with_message(
    limit: Duration,
    message: Message,
) -> anyhow::Result<TimeoutGuard> {
    // The work may happen in the agent, so this process cannot tell what it waited for.
    let message = message.help(advice!(
        "if a third-party component was being compiled for its first use, run `{}` first",
        command!("precompile")
    ));

    let (cancel, ended) = mpsc::channel();
    let terminal = Terminal::save();

    background::start(move || {
        if ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
            if let Some(terminal) = &terminal {
                terminal.restore();
            }
            stderr::error(&anyhow::Error::new(message));
            process::exit(1);
        }
    })?;
    Ok(TimeoutGuard(cancel))
}

/// The terminal's settings from before any prompt. A timeout exits the process, so an open prompt
/// cannot restore them itself.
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

    /// Restores the settings, and discards a half-typed passphrase, which the shell would otherwise
    /// read.
    fn restore(&self) {
        let is_changed =
            tcgetattr(&self.device).is_ok_and(|now| now.local_modes != self.settings.local_modes);
        // Restore only in the foreground, because the kernel stops a background process that
        // changes the settings.
        let is_foreground =
            tcgetpgrp(&self.device).is_ok_and(|group| Some(group) == process_group::current());

        if is_changed && is_foreground {
            let _ = tcsetattr(&self.device, OptionalActions::Flush, &self.settings);
        }
    }
}
