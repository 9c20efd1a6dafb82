//! Finds the `tofu` and `terraform` processes that outlive the command.
//!
//! A cancelled script ends at once, while its `tofu` still needs the leases to save the state. That
//! process has lost its parent, and may be in any process group, so it is recognized by a mark in
//! its environment.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::{self, Command, Stdio};
use std::time::UNIX_EPOCH;
use std::{env, fs};

use keyhost::tofu::{Invocation, Mode};
use rustix::process::Pid;
use zeroize::Zeroizing;

/// Holds the mark of each enclosing `exec` that has leases.
const VARIABLE: &str = "KEYHOST_RUN_LEASES";

/// Identifies the descendants of one command.
pub(super) struct Mark(String);

impl Mark {
    pub(super) fn new() -> Self {
        let time = UNIX_EPOCH.elapsed().unwrap_or_default();
        Self(format!(":{}-{}", process::id(), time.as_nanos()))
    }

    pub(super) fn apply(&self, command: &mut Command) {
        command.env(VARIABLE, env::var(VARIABLE).unwrap_or_default() + &self.0);
    }

    /// The running `tofu` and `terraform` processes that have this mark.
    pub(super) fn clients(&self) -> Vec<Pid> {
        self.in_proc().or_else(|| self.in_ps()).unwrap_or_default()
    }

    fn in_proc(&self) -> Option<Vec<Pid>> {
        let clients = fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| {
            let pid = parse_pid(entry.file_name().as_bytes())?;
            let read = |name| fs::read(entry.path().join(name)).ok().map(Zeroizing::new);
            let line = read("cmdline")?;
            let program = line.split(|byte| *byte == 0).next()?;
            (is_client(program) && self.is_in(&read("environ")?[..])).then_some(pid)
        });
        Some(clients.collect())
    }

    /// For macOS, where `-E` appends the environment to the command line.
    fn in_ps(&self) -> Option<Vec<Pid>> {
        let ps = Command::new("ps")
            .args(["-xEww", "-o", "pid=", "-o", "command="])
            .stdin(Stdio::null())
            .output()
            .ok()?;
        let output = Zeroizing::new(ps.stdout);

        let clients = output.split(|byte| *byte == b'\n').filter_map(|line| {
            let mut words = line.trim_ascii_start().split(|byte| *byte == b' ');
            let pid = parse_pid(words.next()?)?;
            (self.is_in(line) && is_client(words.next()?)).then_some(pid)
        });
        Some(clients.collect())
    }

    fn is_in(&self, bytes: &[u8]) -> bool {
        bytes
            .windows(self.0.len())
            .any(|part| part == self.0.as_bytes())
    }
}

fn parse_pid(digits: &[u8]) -> Option<Pid> {
    Pid::from_raw(str::from_utf8(digits).ok()?.parse::<i32>().ok()?.max(0))
}

fn is_client(program: &[u8]) -> bool {
    Invocation::new(&[OsStr::from_bytes(program).into()]).mode != Mode::Wrapper
}
