//! Handles the signals that are forwarded to the command.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{CStr, OsStr, OsString};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};
use std::{fs, thread};

use keyhost_secrets::process_group;
use rustix::process::{Pid, Signal, kill_process};

use super::Event;
use crate::background;
use crate::signals::{FATAL, intercept};

/// How far apart a signal to keyhost and one to its group can be, and still count as one.
const DELIVERY_TIMEOUT: Duration = Duration::from_millis(200);

/// Makes this program the [`SignalProbe`]. The value is the agent's socket, or empty.
pub(crate) const PROBE_VARIABLE: &str = "KEYHOST_RUN_PROBE";

/// The probe's name in the process table. A search for `keyhost` or `tofu` must not match it.
const PROBE_NAME: &CStr = c"signal-probe";

/// A signal that this process received.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    pub(super) signal: Signal,
    time: Instant,
}

/// Sends each intercepted signal to `events`.
pub(super) fn listen(events: Sender<Event>) -> anyhow::Result<()> {
    let mut signals = intercept()?;
    background::start(move || {
        for signal in signals.forever().filter_map(Signal::from_named_raw) {
            let time = Instant::now();
            if events
                .send(Event::Signal(Arrival { signal, time }))
                .is_err()
            {
                break;
            }
        }
    })
}

/// Keeps the forwarded signals from terminating this process.
pub(super) fn ignore() -> anyhow::Result<()> {
    let mut signals = intercept()?;
    background::start(move || for _ in signals.forever() {})
}

/// A child process in keyhost's process group that blocks the forwarded signals. If a signal that
/// keyhost received is pending there, it was sent to the whole group. keyhost waits for the probe's
/// answer, so the result does not depend on how soon a busy machine runs the probe.
///
/// Its arguments are the command's words. A sender that selects processes by their command lines, as
/// in `pkill -f 'tofu apply'`, therefore reaches the probe along with the command.
///
/// The probe also removes the agent's socket if `keyhost exec` is killed.
///
/// Signals from the terminal, and others sent to the whole process group (as `timeout` does), reach
/// the command directly. Forwarding such a signal would deliver it twice, and `tofu` treats a
/// second signal as "stop at once" and may lose its state.
pub(super) struct SignalProbe {
    /// `None` if the probe failed to start, in which case every signal is forwarded.
    process: Option<Child>,
    socket: Option<PathBuf>,
    words: Vec<OsString>,
    /// When the probe first answered. It may not have received earlier signals.
    ready: Instant,
    /// The signals that reached the group while the command started, until they are forwarded.
    missed: BTreeSet<i32>,
    /// When each signal was last found to have reached the group.
    last_seen: BTreeMap<i32, Instant>,
}

impl SignalProbe {
    pub(super) fn start(socket: Option<PathBuf>, words: &[OsString]) -> Self {
        let mut process = std::env::current_exe()
            .and_then(|program| {
                let mut command = Command::new(program);
                block_signals(&mut command);
                command
                    .arg0(OsStr::from_bytes(PROBE_NAME.to_bytes()))
                    .args(words)
                    .env(PROBE_VARIABLE, socket.clone().unwrap_or_default())
                    .stdin(Stdio::piped())
                    .stdout(Stdio::piped())
                    .stderr(Stdio::null())
                    .spawn()
            })
            .ok();

        // Wait for an answer, because on Linux the probe has then renamed itself. KILL is never
        // pending, so this request clears no signal.
        if let Some(probe) = &mut process {
            ask(probe, Signal::KILL);
        }

        Self {
            process,
            socket,
            words: words.to_vec(),
            ready: Instant::now(),
            missed: BTreeSet::new(),
            last_seen: BTreeMap::new(),
        }
    }

    /// Marks the signals so far for forwarding. Call this once the command has started, because it
    /// missed those that came earlier. One that comes between its start and the end of this call
    /// can arrive twice, which is safer than losing it.
    pub(super) fn collect_missed(&mut self) {
        let Some(probe) = &mut self.process else {
            return;
        };

        for signal in FATAL.into_iter().filter_map(Signal::from_named_raw) {
            if ask(probe, signal) == Some(true) {
                self.missed.insert(signal.as_raw());
            }
        }
    }

    /// Sends a signal that this process received to those `processes` that it has not reached.
    pub(super) fn forward(&mut self, arrival: Arrival, processes: impl IntoIterator<Item = Pid>) {
        let signal = arrival.signal;
        let was_missed = self.missed.remove(&signal.as_raw()) || arrival.time < self.ready;
        let has_reached_group = !was_missed && self.has_reached_group(signal);
        if has_reached_group {
            self.last_seen.insert(signal.as_raw(), Instant::now());
        } else if self.is_repeat(arrival) {
            return;
        }

        for process in processes {
            // A process may have left the group, as an interactive shell does.
            if !has_reached_group || process_group::of(process) != process_group::current() {
                // Ignore a failure, because the process may have just exited.
                let _ = kill_process(process, signal);
            }
        }
    }

    /// `timeout` signals keyhost and then its group, so keyhost can receive twice what the probe
    /// receives once.
    fn is_repeat(&self, arrival: Arrival) -> bool {
        self.last_seen
            .get(&arrival.signal.as_raw())
            .is_some_and(|seen| arrival.time < *seen + DELIVERY_TIMEOUT)
    }

    fn has_reached_group(&mut self, signal: Signal) -> bool {
        let Some(probe) = &mut self.process else {
            return false;
        };

        let deadline = Instant::now() + DELIVERY_TIMEOUT;
        loop {
            let is_last = Instant::now() >= deadline;
            match ask(probe, signal) {
                Some(true) => return true,
                Some(false) if is_last => return false,
                Some(false) => thread::sleep(Duration::from_millis(1)),
                None => {
                    *self = Self::start(self.socket.take(), &self.words);
                    return false;
                }
            }
        }
    }
}

impl Drop for SignalProbe {
    fn drop(&mut self) {
        if let Some(probe) = &mut self.process {
            let _ = probe.kill();
            let _ = probe.wait();
        }
    }
}

/// Whether the probe has received `signal` since it was last asked, or `None` if it has died.
fn ask(probe: &mut Child, signal: Signal) -> Option<bool> {
    // A stopped probe would never answer.
    kill_process(Pid::from_child(probe), Signal::CONT).ok()?;

    let mut byte = [u8::try_from(signal.as_raw()).ok()?];
    probe.stdin.as_mut()?.write_all(&byte).ok()?;
    probe.stdout.as_mut()?.read_exact(&mut byte).ok()?;
    Some(byte == [1])
}

/// The entry point of the probe process. It answers [`ask`] until its pipes close. The parent has
/// then died, so it removes `socket`.
pub(crate) fn run_signal_probe(socket: Option<PathBuf>) -> anyhow::Result<()> {
    #[cfg(target_os = "linux")]
    rename_process();
    let _ = answer_parent();

    if let Some(socket) = &socket
        && let Some(directory) = socket.parent()
    {
        let _ = fs::remove_file(socket);
        let _ = fs::remove_dir(directory);
    }
    Ok(())
}

/// Linux names a process after its file, so `killall keyhost` would reach the probe too, and keyhost
/// would not forward that signal.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn rename_process() {
    // SAFETY: the call only reads the name, which ends in a null byte.
    unsafe { libc::prctl(libc::PR_SET_NAME, PROBE_NAME.as_ptr()) };
}

fn answer_parent() -> io::Result<()> {
    let mut output = io::stdout().lock();
    for signal in io::stdin().lock().bytes() {
        let was_pending = take_pending(signal?.into());
        output.write_all(&[was_pending.into()])?;
        output.flush()?;
    }
    Ok(())
}

/// Blocks the forwarded signals before the program starts, so that none can terminate it.
#[allow(unsafe_code)]
fn block_signals(command: &mut Command) {
    let set = set_of(&FATAL);
    // SAFETY: `sigprocmask` is async-signal-safe, and only reads `set`.
    unsafe {
        command.pre_exec(move || {
            libc::sigprocmask(libc::SIG_BLOCK, &raw const set, std::ptr::null_mut());
            Ok(())
        });
    }
}

/// Clears a blocked signal, and returns whether it was pending.
#[allow(unsafe_code)]
fn take_pending(signal: i32) -> bool {
    let wanted = set_of(&[signal]);
    let mut pending = set_of(&[]);
    let mut taken = 0;

    // SAFETY: every pointer refers to an initialized local variable.
    unsafe {
        libc::sigpending(&raw mut pending) == 0
            && libc::sigismember(&raw const pending, signal) == 1
            && libc::sigwait(&raw const wanted, &raw mut taken) == 0
    }
}

#[allow(unsafe_code)]
fn set_of(signals: &[i32]) -> libc::sigset_t {
    // SAFETY: all zeroes is a valid `sigset_t`, and the calls only write to it.
    unsafe {
        let mut set = std::mem::zeroed();
        libc::sigemptyset(&raw mut set);
        for signal in signals {
            libc::sigaddset(&raw mut set, *signal);
        }
        set
    }
}
