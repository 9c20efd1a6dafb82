//! Handles the signals that are forwarded to the command.

use std::sync::mpsc::Sender;

use anyhow::Context;
use rustix::process::Signal;
use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::Signals;

use super::Event;
use crate::background;

pub(super) const FORWARDED: [i32; 7] =
    [SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];

/// Intercepts the [`FORWARDED`] signals, replacing their default actions. A signal that is already
/// ignored is left alone, so that the command also ignores it, as `nohup` requires.
fn intercept() -> anyhow::Result<Signals> {
    let handled = FORWARDED.into_iter().filter(|signal| !is_ignored(*signal));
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

/// Sends each intercepted signal to `events`.
pub(super) fn listen(events: Sender<Event>) -> anyhow::Result<()> {
    let mut signals = intercept()?;
    background::start(move || {
        let mut named = signals.forever().filter_map(Signal::from_named_raw);
        named.try_for_each(|signal| events.send(Event::Signal(signal)))
    })
}

/// Keeps the forwarded signals from terminating this process.
pub(super) fn ignore() -> anyhow::Result<()> {
    let mut signals = intercept()?;
    background::start(move || signals.forever().for_each(drop))
}
