//! The errors of the command line, and their exit codes.

pub(crate) mod text;

use std::io;

use keyhost::error::Blame;
use keyhost_compliance::case::CaseError;
use keyhost_compliance::runner::UnknownName;
use keyhost_config::source::ConfigError;
use keyhost_policy::host_name::InvalidHost;
use keyhost_sandbox::component::Refused;
use keyhost_secrets::message::{Explain, Message};

/// A usage error that the argument parser cannot detect.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct UsageError {
    message: Message,
}

impl UsageError {
    pub(crate) fn new(message: impl Explain) -> Self {
        Self {
            message: message.explain(),
        }
    }
}

impl Explain for UsageError {
    fn explain(&self) -> Message {
        self.message.clone()
    }
}

/// A program could not be started.
#[derive(Debug, thiserror::Error)]
#[error("failed to run {program}\n  {cause}")]
pub(crate) struct StartFailed {
    pub(crate) program: String,
    pub(crate) cause: io::Error,
}

/// Makes keyhost exit with this code and print nothing. Either the code comes from a child process,
/// or the error has already been reported.
#[derive(Debug, thiserror::Error)]
#[error("the command exited with code {0}")]
pub(crate) struct CommandEnded(pub(crate) u8);

/// A component failed its checks or could not be loaded. The report has the details.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotCompliant {
    /// A check failed.
    #[error("not every component passed")]
    Failed,
    /// A component cannot be loaded.
    #[error("not every component could be loaded")]
    Refused,
}

/// Some files of a batch failed. Each failure has already been reported.
#[derive(Debug, thiserror::Error)]
#[error("{failed} of {all} files failed")]
pub(crate) struct SeveralFailed {
    failed: usize,
    all: usize,
    exit_code: u8,
}

impl SeveralFailed {
    /// Uses the exit code of the errors if they all have the same one, and otherwise 1.
    pub(crate) fn of(errors: &[anyhow::Error], all: usize) -> Self {
        let mut codes = errors.iter().map(exit_code);
        let first = codes.next().unwrap_or(FAILED);
        Self {
            failed: errors.len(),
            all,
            exit_code: if codes.all(|code| code == first) {
                first
            } else {
                FAILED
            },
        }
    }
}

/// Ends a command with the exit code of errors that it has already printed.
pub(crate) fn fail_if_any(errors: &[anyhow::Error]) -> anyhow::Result<()> {
    match errors {
        [] => Ok(()),
        _ => Err(CommandEnded(SeveralFailed::of(errors, errors.len()).exit_code).into()),
    }
}

/// The list of exit codes at the end of the help.
pub(crate) const EXIT_CODES: &str = "\
Exit codes:
  0  success
  1  an operation or check failed
  2  invalid usage
  3  invalid configuration
  4  a component cannot be loaded (file, digest, signature, imports or world)";

const FAILED: u8 = 1;
const USAGE: u8 = 2;
const CONFIGURATION: u8 = 3;
const REFUSED: u8 = 4;

/// The exit code of an error, as the help documents it.
pub(crate) fn exit_code(error: &anyhow::Error) -> u8 {
    #[cfg(feature = "oci")]
    if let Some(error) = error.downcast_ref::<keyhost_oci::Error>() {
        return match error.kind() {
            keyhost_oci::ErrorKind::InvalidInput => USAGE,
            kind if kind.is_refusal() => REFUSED,
            _ => FAILED,
        };
    }
    if let Some(CommandEnded(code)) = error.downcast_ref() {
        *code
    } else if let Some(SeveralFailed { exit_code, .. }) = error.downcast_ref() {
        *exit_code
    } else if let Some(StartFailed { cause, .. }) = error.downcast_ref() {
        // As in `env` and shells: 127 if the program is missing, and 126 if it cannot be run.
        match cause.kind() {
            io::ErrorKind::NotFound => 127,
            _ => 126,
        }
    } else if let Some(error) = error.downcast_ref::<keyhost::Error>() {
        match error.blame() {
            Blame::Configuration => CONFIGURATION,
            Blame::Component => REFUSED,
            Blame::Other => FAILED,
        }
    } else if error.is::<ConfigError>() || error.is::<CaseError>() {
        CONFIGURATION
    } else if let Some(Refused::Cache(_)) = error.downcast_ref() {
        FAILED
    } else if error.is::<Refused>() || matches!(error.downcast_ref(), Some(NotCompliant::Refused)) {
        REFUSED
    } else if error.is::<UsageError>() || error.is::<UnknownName>() || error.is::<InvalidHost>() {
        USAGE
    } else {
        FAILED
    }
}
