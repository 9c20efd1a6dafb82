//! Signals that the command is told of.

use std::fs;
use std::sync::mpsc::Sender;

use anyhow::Context;
use rustix::process::Signal;
use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::Signals;

use super::Event;
use crate::background;

const PASSED_ON: [i32; 7] = [SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];

/// Takes signals, in place of what they would do. What is ignored stays ignored, also by the
/// command: `nohup` has it so.
pub(super) fn take() -> anyhow::Result<Signals> {
    let ignored = ignored();
    let taken = PASSED_ON.into_iter();
    let taken = taken.filter(|signal| ignored >> (signal - 1) & 1 == 0);
    Signals::new(taken).context("failed to install signal handlers")
}

/// The signals that this process was started to ignore, as bits; only Linux tells.
fn ignored() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .unwrap_or_default()
}

/// Sends every signal to a channel.
pub(super) fn listen(events: Sender<Event>) -> anyhow::Result<()> {
    let mut signals = take()?;
    background::start(move || {
        let mut named = signals.forever().filter_map(Signal::from_named_raw);
        named.try_for_each(|signal| events.send(Event::Signal(signal)))
    })
}

/// Lets no signal that can be caught end this process.
pub(super) fn ignore() -> anyhow::Result<()> {
    let mut signals = take()?;
    background::start(move || signals.forever().for_each(drop))
}
