//! Handles the signals that would end the process, and SIGCHLD.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use keyhost_secrets::terminal;
use parking_lot::Mutex;
use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::flag;
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use crate::error::{Context, Result};
use crate::{background, stderr};

pub(crate) const FATAL: [i32; 7] = [SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];

const INTERRUPTS: [i32; 2] = [SIGINT, SIGTERM];

/// What the next interrupt waits for.
static DEFERRED_FOR: Mutex<Option<Work>> = Mutex::new(None);

/// Work that leaves something behind if the process ends before it does.
#[derive(Clone, Copy)]
pub(crate) enum Work {
    States,
    Lease,
}

impl Work {
    /// The line break ends the terminal's `^C`.
    fn stopping(self) -> &'static str {
        match self {
            Self::States => {
                "\nstopping after the states in progress; press Ctrl-C again to quit now, which can leave a lock"
            }
            Self::Lease => {
                "\nstopping after the checks in progress; press Ctrl-C again to quit now, which can leave a lease open"
            }
        }
    }
}

/// Restores the default action of SIGCHLD. A parent that ignores the signal passes that on, and the
/// kernel would then discard the exit status of `tofu`, Git and every other child.
#[allow(unsafe_code)]
pub(crate) fn keep_exit_statuses() {
    // SAFETY: the default action runs no code of this process.
    unsafe { libc::signal(libc::SIGCHLD, libc::SIG_DFL) };
}

/// Deletes temporary secrets before a signal ends the process.
pub(crate) fn clean_up_on_exit() -> Result<()> {
    // A second thread would get each signal too, and end the process while the first defers it.
    static IS_STARTED: AtomicBool = AtomicBool::new(false);
    if IS_STARTED.swap(true, Ordering::Relaxed) {
        return Ok(());
    }

    let mut signals = intercept()?;
    background::start(move || {
        for signal in signals.forever() {
            let is_interrupt = INTERRUPTS.contains(&signal);
            let deferred = DEFERRED_FOR.lock().take_if(|_| is_interrupt);
            if let Some(work) = deferred {
                // Printing waits for a prompt to end, but the next signal must not.
                let _ = background::start(move || stderr::on_terminal(work.stopping()));
            } else {
                keyhost_tofu::clean_up_before(|| drop(emulate_default_handler(signal)));
            }
        }
    })
}

/// After [`clean_up_on_exit`], lets the `work` in progress finish on the first SIGINT or SIGTERM.
/// An ignored signal stays ignored, as SIGINT is in a script's background job.
pub(crate) fn defer_interrupts(work: Work) -> Result<()> {
    for signal in INTERRUPTS.into_iter().filter(|signal| !is_ignored(*signal)) {
        flag::register(signal, Arc::clone(&terminal::INTERRUPTED))?;
    }
    *DEFERRED_FOR.lock() = Some(work);
    Ok(())
}

/// Lets the next SIGINT or SIGTERM end the process again.
pub(crate) fn stop_deferring_interrupts() {
    *DEFERRED_FOR.lock() = None;
}

/// Intercepts the [`FATAL`] signals, replacing their default actions. A signal that is already
/// ignored is left alone, so that the command also ignores it, as `nohup` requires.
pub(crate) fn intercept() -> Result<Signals> {
    let handled = FATAL.into_iter().filter(|signal| !is_ignored(*signal));
    Signals::new(handled).context("failed to install signal handlers")
}

#[allow(unsafe_code)]
fn is_ignored(signal: i32) -> bool {
    // SAFETY: all zeroes is a valid `sigaction`. With a null pointer as the new action, the call
    // only writes the current action into `action`.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, std::ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}
