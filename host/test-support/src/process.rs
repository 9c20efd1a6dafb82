//! Runs programs with a timeout, so that a hang fails only one test instead of blocking the suite.

use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

/// How long a program may run before it is killed. This is long enough for a heavily loaded
/// machine.
const TIMEOUT: Duration = Duration::from_secs(1200);

/// The end of every prompt from `tofu` and `terraform`.
const PROMPT: &str = "Enter a value:";

/// The result of running a program.
#[derive(Debug)]
pub struct Run {
    /// The exit code, or `None` if a signal killed the program.
    pub code: Option<i32>,
    /// The program's standard output.
    pub stdout: String,
    /// The program's standard error.
    pub stderr: String,
}

impl Run {
    /// Asserts an exit code of zero.
    #[track_caller]
    pub fn expect_success(self) -> Self {
        assert_eq!(self.code, Some(0), "{self:?}");
        self
    }

    /// Asserts a non-zero exit code. A timeout does not count.
    #[track_caller]
    pub fn expect_failure(self) -> Self {
        assert!(self.code.is_some_and(|code| code != 0), "{self:?}");
        self
    }

    /// Standard output and standard error joined into one line, so that tests can match diagnostics
    /// that `tofu` has wrapped.
    pub fn output(&self) -> String {
        let all = format!("{} {}", self.stdout, self.stderr);
        all.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

/// A program in its own process group, like a job in a shell.
pub struct Running {
    child: Child,
    /// Dropping this cancels the timeout.
    _timeout: Sender<()>,
}

impl Running {
    /// Starts a program without input.
    pub fn start(command: &mut Command) -> Self {
        Self::spawn(command.stdin(Stdio::null()))
    }

    fn spawn(command: &mut Command) -> Self {
        let child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()
            .unwrap_or_else(|error| panic!("{}: {error}", command.get_program().display()));

        let group = Pid::from_child(&child);
        let (_timeout, cancelled) = channel();
        thread::spawn(move || {
            if cancelled.recv_timeout(TIMEOUT) == Err(RecvTimeoutError::Timeout) {
                // Kill the whole group, because a surviving child would keep the pipes open.
                kill_process_group(group, Signal::KILL).ok();
            }
        });

        Self { child, _timeout }
    }

    /// Sends `SIGINT` to the group, as Ctrl-C does.
    pub fn interrupt(&self) {
        kill_process_group(Pid::from_child(&self.child), Signal::INT).expect("process group");
    }

    /// Sends `SIGHUP` to the group, as closing the terminal does.
    pub fn hang_up(&self) {
        kill_process_group(Pid::from_child(&self.child), Signal::HUP).expect("process group");
    }

    /// Sends a signal to the program but not to its children.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("process");
    }

    /// Kills the program but not its children.
    pub fn kill(&self) {
        self.signal(Signal::KILL);
    }

    /// Whether the program has exited.
    pub fn has_exited(&mut self) -> bool {
        self.child.try_wait().expect("wait").is_some()
    }

    /// Waits for the program to exit.
    pub fn finish(self) -> Run {
        self.finish_after(Vec::new())
    }

    fn finish_after(self, mut stdout: Vec<u8>) -> Run {
        let output = self.child.wait_with_output().expect("wait");
        stdout.extend(output.stdout);
        Run {
            code: output.status.code(),
            stdout: String::from_utf8(stdout).expect("UTF-8"),
            stderr: String::from_utf8(output.stderr).expect("UTF-8"),
        }
    }
}

/// Runs a program with `input` on its standard input.
pub fn run(command: &mut Command, input: &[u8]) -> Run {
    let mut running = Running::spawn(command.stdin(Stdio::piped()));
    let mut stdin = running.child.stdin.take().expect("stdin");
    thread::scope(|scope| {
        // Ignore a write error, because the program may exit without reading everything.
        scope.spawn(move || stdin.write_all(input).ok());
        running.finish()
    })
}

/// Runs a program, and sends each answer only after its prompt has appeared, because `tofu`
/// discards input that arrives early.
pub fn converse(command: &mut Command, answers: &[&str]) -> Run {
    let mut running = Running::spawn(command.stdin(Stdio::piped()));
    let mut stdin = running.child.stdin.take().expect("stdin");
    let stdout = running.child.stdout.as_mut().expect("stdout");

    let mut seen = Vec::new();
    let mut buffer = [0; 1024];
    'answers: for (answered, answer) in answers.iter().enumerate() {
        while String::from_utf8_lossy(&seen).matches(PROMPT).count() <= answered {
            match stdout.read(&mut buffer).expect("stdout") {
                0 => break 'answers,
                length => seen.extend_from_slice(&buffer[..length]),
            }
        }
        // Ignore a write error: if the program has exited, its standard error shows why.
        writeln!(stdin, "{answer}").ok();
    }

    drop(stdin);
    running.finish_after(seen)
}

/// Polls `condition` for up to two minutes, and returns whether it became true.
#[must_use]
pub fn eventually(mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + Duration::from_secs(120);
    while Instant::now() < deadline {
        if condition() {
            return true;
        }
        thread::sleep(Duration::from_millis(20));
    }
    false
}
