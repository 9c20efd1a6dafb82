//! Where people keep a passphrase: what a password manager prints, or a file.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{self, Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use keyhost_secrets::file;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text::{self, Redactions};
use keyhost_secrets::terminal;
use zeroize::Zeroizing;

use super::program::{self, Failure};
use super::source::BYTE_ORDER_MARK;

/// The longest that a program takes. A person may have to unlock something.
const TIME_LIMIT: Duration = Duration::from_secs(300);

/// The longest secret, in bytes.
const MAXIMUM_SIZE: usize = 64 << 10;

/// The permissions of everybody but the owner.
const READABLE_BY_OTHERS: u32 = 0o077;

/// How much of a complaint is shown, in bytes.
const SHOWN: usize = 600;

/// The secret of a variable that has a program or a file for it.
pub struct KeySecret {
    /// The variable's name.
    pub variable: String,
    /// The secret, which was read once.
    pub value: Secret,
    /// Whether it has a program: that can ask somebody, who can mistype.
    pub is_asked: bool,
    /// Whether the environment or the command line gave it in place of its source.
    pub is_given: bool,
}

/// What gives a variable its value, when something refers to it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SecretSource {
    /// A program and its arguments, never empty, and the directory in which it runs.
    Command(Vec<String>, PathBuf),
    /// A file, and whether it lies in the directory of the configuration.
    File(PathBuf, bool),
}

impl SecretSource {
    /// The secret, without the newline at its end. The error shows nothing of it.
    pub(super) fn read(&self) -> Result<String, String> {
        let (name, read) = match self {
            Self::File(path, is_local) => (shown_text::path(path), read_file(path, *is_local)),
            Self::Command(words, directory) => (words[0].clone(), run(words, directory)),
        };
        let text = read.and_then(|bytes| self.text(&bytes));
        text.map_err(|problem| format!("{name} {problem}"))
    }

    /// The file, or the command with the files that it names. The same command gives another
    /// secret in another directory only through those.
    pub(super) fn identity(&self) -> Vec<OsString> {
        let resolved = |path: &Path| fs::canonicalize(path).or_else(|_| path::absolute(path));
        match self {
            Self::File(path, _) => Vec::from_iter(resolved(path).map(Into::into)),
            Self::Command(words, directory) => {
                let parts = words.iter().flat_map(|word| word.split([' ', '=']));
                let paths = parts.map(|part| directory.join(part));
                let files = paths.filter(|path| path.is_file());
                let files = files.filter_map(|path| Some(resolved(&path).ok()?.into()));
                words.iter().map(Into::into).chain(files).collect()
            }
        }
    }

    fn text(&self, bytes: &[u8]) -> Result<String, String> {
        let problem = |of_file: &str, of_program: &str| match self {
            Self::File(..) => of_file.to_owned(),
            Self::Command(..) => of_program.to_owned(),
        };
        if bytes.len() > MAXIMUM_SIZE {
            return Err(format!("printed more than {} KiB", MAXIMUM_SIZE >> 10));
        }
        let text = std::str::from_utf8(bytes);
        let text = text.map_err(|_| problem("is not UTF-8", "did not print UTF-8"))?;
        let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);
        let text = text.strip_suffix('\n').unwrap_or(text);
        match text.strip_suffix('\r').unwrap_or(text) {
            "" => Err(problem("is empty", "printed nothing")),
            text => Ok(text.to_owned()),
        }
    }
}

fn read_file(path: &Path, is_local: bool) -> Result<Zeroizing<Vec<u8>>, String> {
    let failed = |error: io::Error| format!("cannot be read: {error}");
    let secret = file::read(path, MAXIMUM_SIZE).map_err(failed)?;
    // Git makes such files, and whoever can send a commit would choose the secret.
    if is_local && fs::metadata(path).map_err(failed)?.mode() & READABLE_BY_OTHERS != 0 {
        return Err("is readable by other users\n\
             help: run `chmod 600` on it; if it came with the repository, it is not secret, so replace it".to_owned());
    }
    Ok(secret)
}

/// Runs a program without a shell, and without our standard input: that may carry a
/// protocol. It can ask on the terminal.
fn run(words: &[String], directory: &Path) -> Result<Zeroizing<Vec<u8>>, String> {
    if terminal::is_interrupted() {
        return Err("was not run after the interrupt".to_owned());
    }
    // A buffer that grows would leave copies of the secret behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAXIMUM_SIZE + 1));
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).stdin(Stdio::null());
    if !directory.as_os_str().is_empty() {
        command.current_dir(directory);
    }
    let mut complaint = Vec::new();
    let complain = |said: &[u8]| {
        program::show_on_terminal(said);
        complaint.extend_from_slice(said);
        let surplus = complaint.len().saturating_sub(SHOWN);
        complaint.drain(..surplus);
    };
    let output = |said: &[u8]| {
        let room = MAXIMUM_SIZE + 1 - bytes.len();
        bytes.extend_from_slice(&said[..said.len().min(room)]);
        (bytes.len() <= MAXIMUM_SIZE).then_some(()).ok_or(())
    };
    let ended = terminal::interact(|| {
        program::run(&mut command, TIME_LIMIT, io::empty(), output, complain)
    });
    let problem = match ended {
        Ok(status) if status.success() => return Ok(bytes),
        // It is too long, which is seen by its length.
        Err(Failure::Refused(())) => return Ok(bytes),
        Ok(status) => format!("failed with {status}"),
        Err(Failure::Start(error)) => format!("cannot be run: {error}"),
        Err(Failure::TimeLimit) => {
            format!("timed out after {} minutes", TIME_LIMIT.as_secs() / 60)
        }
        Err(Failure::Pipe(error)) => format!("failed: {error}"),
    };
    let problem = problem + &said(&complaint, &bytes);
    match terminal::is_released() {
        true => Err(format!("{problem}\n  {}", terminal::UNAVAILABLE)),
        false => Err(problem),
    }
}

/// The last lines of a complaint, without the secret.
fn said(complaint: &[u8], secret: &[u8]) -> String {
    let mut redactions = Redactions::default();
    redactions.remember(&Secret::from(secret.trim_ascii()));
    let text = String::from_utf8_lossy(complaint);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let lines: Vec<_> = lines.map(|line| redactions.fit(line)).collect();
    match lines[lines.len().saturating_sub(3)..].join("; ") {
        text if text.is_empty() => text,
        text => format!("\n  stderr: {text}"),
    }
}
