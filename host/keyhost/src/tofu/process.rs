//! Runs `tofu` and Terragrunt without a terminal.

use std::io::{self, Read, Seek};
use std::process::{Command, Stdio};

use keyhost_secrets::shown_text;
use zeroize::Zeroizing;

use crate::agent::protocol::failure;
use crate::error::{Error, Result};

const MAXIMUM_STDERR: u64 = 1 << 20;

/// The most lines of a diagnostic that an error quotes.
const MAXIMUM_LINES: usize = 30;

/// OpenTofu's state commands report these conditions only as text.
pub(super) const NO_STATE: &str = "No state file was found";
pub(super) const NO_WORKSPACES: &str = "workspaces not supported";
pub(super) const NO_MATCH: &str = "No matching objects found";
pub(super) const UNENCRYPTED: &str = "encountered unencrypted payload";

pub(super) struct Finished {
    pub(super) succeeded: bool,
    pub(super) stdout: Zeroizing<Vec<u8>>,
    stderr: String,
}

pub(super) fn run(command: &mut Command, stdout: Stdio) -> Result<Finished> {
    let program = shown_text::path(command.get_program().as_ref());
    let run = move || -> io::Result<_> {
        // If this process died, a pipe would kill `tofu` before it released its lock.
        let mut file = tempfile::tempfile()?;
        let output = command
            .stdin(Stdio::null())
            .stdout(stdout)
            .stderr(file.try_clone()?)
            .output()?;
        let mut stderr = Vec::new();
        file.rewind()?;
        file.take(MAXIMUM_STDERR).read_to_end(&mut stderr)?;
        Ok(Finished {
            succeeded: output.status.success(),
            stdout: output.stdout.into(),
            stderr: match stderr.is_empty() {
                true => output.status.to_string(),
                false => String::from_utf8_lossy(&stderr).into_owned(),
            },
        })
    };
    run().map_err(|error| {
        failure(format!(
            "failed to run {program}\n  {error}\nhelp: check that it is installed and in PATH"
        ))
    })
}

impl Finished {
    /// Whether the program failed with this phrase, however it was wrapped.
    pub(super) fn failed_with(&self, phrase: &str) -> bool {
        !self.succeeded
            && self
                .stderr
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")
                .contains(phrase)
    }

    /// Quotes the program's diagnostic below a summary, unless its cause is known.
    pub(super) fn error(&self, summary: &str) -> Error {
        if self.failed_with(UNENCRYPTED) {
            return failure(format!(
                "{summary}\n  found an unencrypted state\nhelp: to accept it, add `--migrate-from unencrypted`"
            ));
        }
        if self.failed_with("Backend initialization required") {
            return failure(
                "the backend is not initialized\nhelp: run `keyhost exec -- tofu init` in the module",
            );
        }
        // The advice that follows is about options of `tofu`.
        let (diagnostic, help) = match self.stderr.split_once("OpenTofu acquires a state lock") {
            Some((diagnostic, _)) => (
                diagnostic,
                "\nhelp: try again later or raise --lock-timeout; `tofu force-unlock` removes the lock of a killed run",
            ),
            None => (&self.stderr[..], ""),
        };
        let diagnostic = &diagnostic[diagnostic.find("\nError: ").unwrap_or(0)..];
        let lines = diagnostic
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty());
        let lines: Vec<_> = lines.take(MAXIMUM_LINES).map(shown_text::fit).collect();
        failure(format!("{summary}\n  {}{help}", lines.join("\n  ")))
    }
}
