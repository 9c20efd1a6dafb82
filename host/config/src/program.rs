//! Runs a program that a configuration names. It may read late, write early, never end, or
//! leave children that hold its pipes.

use std::env;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead, ErrorKind, IsTerminal, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpgid, kill_process_group};
use zeroize::Zeroizing;

/// How much is read at once, in bytes.
const PIECE: usize = 64 << 10;

/// How often a program that says nothing is looked at.
const INTERVAL: Duration = Duration::from_millis(20);

/// How often one that closed its pipes is looked at until it ends.
const END_INTERVAL: Duration = Duration::from_millis(5);

/// Why a program did not come to its end. It does not run any more.
#[derive(Debug)]
pub enum Failure<E> {
    /// It does not start.
    Start(io::Error),
    /// It took too long.
    TimeLimit,
    /// What it wrote was refused.
    Refused(E),
    /// The pipes to it failed.
    Pipe(io::Error),
}

impl<E> From<Errno> for Failure<E> {
    fn from(error: Errno) -> Self {
        Self::Pipe(error.into())
    }
}

/// Whether a program is to be found, as a shell would look for it.
pub fn is_installed(program: impl AsRef<OsStr>) -> bool {
    let program = program.as_ref();
    let path = Path::new(program);
    path.components().count() > 1 && path.is_file()
        || env::var_os("PATH").is_some_and(|path| {
            env::split_paths(&path).any(|directory| directory.join(program).is_file())
        })
}

/// Why a program does not start. Where a directory of `PATH` cannot be read, the system says so
/// of a program that is nowhere.
pub fn not_started(program: &OsStr, error: io::Error) -> io::Error {
    let is_named = program
        .to_str()
        .is_some_and(|program| !program.contains('/'));
    match error.kind() == ErrorKind::PermissionDenied && is_named && !is_installed(program) {
        true => Errno::NOENT.into(),
        false => error,
    }
}

/// Shows a person at a terminal what a program says, and nobody else: it may ask for the touch of
/// a key, or repeat a secret.
pub fn show_on_terminal(said: &[u8]) {
    let mut stderr = io::stderr();
    if stderr.is_terminal() {
        let _ = stderr.write_all(said);
    } else if let Ok(mut terminal) = File::options().write(true).open("/dev/tty") {
        // `tofu` captures the standard error of key providers and credentials helpers.
        let _ = terminal.write_all(said);
    }
}

/// It is stopped and waited for, whatever happens: with all that it started, where it has a
/// process group of its own.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let process = Pid::from_child(&self.0);
        if getpgid(Some(process)) == Ok(process) {
            let _ = kill_process_group(process, Signal::KILL);
        }
        // It may have ended long ago.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs a program. It gets `input` where its standard input is piped; `output` and `errors`
/// take what it writes, piece by piece.
pub fn run<E>(
    command: &mut Command,
    limit: Duration,
    mut input: impl BufRead,
    mut output: impl FnMut(&[u8]) -> Result<(), E>,
    mut errors: impl FnMut(&[u8]),
) -> Result<ExitStatus, Failure<E>> {
    let deadline = Instant::now() + limit;
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut running = Running(
        child
            .spawn()
            .map_err(|error| Failure::Start(not_started(command.get_program(), error)))?,
    );
    let child = &mut running.0;
    let mut stdin = child.stdin.take();
    let mut stdout = child.stdout.take();
    let mut stderr = child.stderr.take();
    for (pipe, _) in open(&stdin, &stdout, &stderr) {
        fcntl_setfl(pipe, fcntl_getfl(pipe)? | OFlags::NONBLOCK)?;
    }
    let mut piece = Zeroizing::new(vec![0; PIECE]);
    let mut has_ended = false;
    while stdout.is_some() || stderr.is_some() {
        wait(&open(&stdin, &stdout, &stderr), deadline)?;
        if let Some(pipe) = &mut stdin
            && !send(pipe, &mut input).map_err(Failure::Pipe)?
        {
            stdin = None;
        }
        if let Some(length) = read(&mut stderr, &mut piece).map_err(Failure::Pipe)? {
            errors(&piece[..length]);
        }
        let answered = read(&mut stdout, &mut piece).map_err(Failure::Pipe)?;
        if let Some(length) = answered {
            output(&piece[..length]).map_err(Failure::Refused)?;
        }
        // What it wrote before its end is read by then, whatever a child that it
        // left behind goes on to write to standard error.
        if has_ended && answered.is_none() {
            break;
        }
        has_ended = child.try_wait().map_err(Failure::Pipe)?.is_some();
    }
    loop {
        if let Some(status) = child.try_wait().map_err(Failure::Pipe)? {
            return Ok(status);
        }
        if Instant::now() >= deadline {
            return Err(Failure::TimeLimit);
        }
        thread::sleep(END_INTERVAL);
    }
}

/// The pipes that are open, and what is waited for.
fn open<'a>(
    stdin: &'a Option<impl AsFd>,
    stdout: &'a Option<impl AsFd>,
    stderr: &'a Option<impl AsFd>,
) -> Vec<(BorrowedFd<'a>, PollFlags)> {
    let pipes = [
        (stdin.as_ref().map(AsFd::as_fd), PollFlags::OUT),
        (stdout.as_ref().map(AsFd::as_fd), PollFlags::IN),
        (stderr.as_ref().map(AsFd::as_fd), PollFlags::IN),
    ];
    let open = pipes.into_iter();
    open.filter_map(|(pipe, flags)| Some((pipe?, flags)))
        .collect()
}

/// Waits a while, or until there is something to do.
fn wait<E>(pipes: &[(BorrowedFd<'_>, PollFlags)], deadline: Instant) -> Result<(), Failure<E>> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left == Duration::ZERO {
        return Err(Failure::TimeLimit);
    }
    let pipes = pipes.iter();
    let mut pipes: Vec<_> = pipes
        .map(|(pipe, flags)| PollFd::new(pipe, *flags))
        .collect();
    let left = Timespec::try_from(left.min(INTERVAL)).ok();
    // The pipes do not block: where there is nothing, nothing is read.
    match poll(&mut pipes, left.as_ref()) {
        Ok(_) | Err(Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Sends what the pipe takes, and says whether there is more. A program need not
/// read all of it.
fn send(pipe: &mut impl Write, input: &mut impl BufRead) -> io::Result<bool> {
    loop {
        let next = input.fill_buf()?;
        if next.is_empty() {
            return Ok(false);
        }
        match pipe.write(next) {
            Ok(length) => input.consume(length),
            Err(error) => match error.kind() {
                ErrorKind::WouldBlock => return Ok(true),
                ErrorKind::Interrupted => {}
                ErrorKind::BrokenPipe => return Ok(false),
                _ => return Err(error),
            },
        }
    }
}

/// Reads what there is, and closes the pipe at its end.
fn read(pipe: &mut Option<impl Read>, piece: &mut [u8]) -> io::Result<Option<usize>> {
    let Some(open) = pipe else {
        return Ok(None);
    };
    match open.read(piece) {
        Ok(0) => *pipe = None,
        Ok(length) => return Ok(Some(length)),
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
        Err(error) => return Err(error),
    }
    Ok(None)
}
