//! The command lines of this process's parent and its parents.

use std::os::unix::process::parent_id;
use std::process::{Command, Stdio};
use std::{fs, iter};

/// The program and the arguments of each ancestor, nearest first, as far as they can be read.
pub(super) fn ancestors() -> impl Iterator<Item = (String, Vec<String>)> {
    let mut next = parent_id();
    iter::from_fn(move || {
        let process = Some(next).filter(|process| *process != 0)?;
        let (parent, mut words) = from_proc(process).or_else(|| from_ps(process))?;
        next = parent;
        let program = (!words.is_empty()).then(|| words.remove(0))?;
        Some((program, words))
    })
}

/// The parent's ID and the command line.
fn from_proc(process: u32) -> Option<(u32, Vec<String>)> {
    let read = |name: &str| {
        let bytes = fs::read(format!("/proc/{process}/{name}")).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    };
    let (status, line) = (read("status")?, read("cmdline")?);
    let parent = status.lines().find_map(|it| it.strip_prefix("PPid:"))?;
    let words = line.split_terminator('\0').map(str::to_owned);
    Some((parent.trim().parse().ok()?, words.collect()))
}

/// Like [`from_proc`], for systems without `/proc`. An argument that contains spaces is split into
/// several.
fn from_ps(process: u32) -> Option<(u32, Vec<String>)> {
    let mut ps = Command::new("ps");
    ps.args(["-ww", "-o", "ppid=", "-o", "args=", "-p"]);
    ps.arg(process.to_string()).stdin(Stdio::null());
    let output = ps.output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let mut words = text.split_whitespace();
    let parent = words.next()?.parse().ok()?;
    Some((parent, words.map(str::to_owned).collect()))
}
