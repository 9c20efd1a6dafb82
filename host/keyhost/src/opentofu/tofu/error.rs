//! Failures of the programs that keyhost runs.

/// A `tofu` or Terragrunt command failed. Diagnostics are safe to print.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TofuError {
    /// The program cannot be started.
    #[error("failed to run {program}\n  {cause}\nhelp: check that it is installed and in PATH")]
    #[non_exhaustive]
    NotStarted {
        /// The program's name or path.
        program: String,
        /// The operating system's error.
        cause: String,
    },
    /// A temporary directory or file for the program cannot be prepared.
    #[error(
        "failed to prepare a temporary directory\n  {0}\nhelp: set TMPDIR to a writable directory"
    )]
    TemporaryDirectory(String),
    /// The program reported an error.
    #[error("{summary}\n  {diagnostic}")]
    #[non_exhaustive]
    Failed {
        /// The operation that failed.
        summary: &'static str,
        /// The program's error message.
        diagnostic: String,
    },
    /// Another process holds the state's lock.
    #[error(
        "{summary}\n  {diagnostic}\nhelp: try again later or raise --lock-timeout; `tofu force-unlock` removes the lock of a killed run"
    )]
    #[non_exhaustive]
    Locked {
        /// The operation that failed.
        summary: &'static str,
        /// The program's error message, which names the lock's holder.
        diagnostic: String,
    },
    /// A state is not encrypted, and no migration allows that.
    #[error(
        "{0}\n  found an unencrypted state\nhelp: to accept it, add `--migrate-from unencrypted`"
    )]
    Unencrypted(&'static str),
    /// No configured key decrypts a state.
    #[error("{0}")]
    Undecryptable(String),
    /// The migration uses a method that the module declares, so `tofu` must run in the module's
    /// directory. That directory is not initialized for this backend location.
    #[error(
        "the backend is not initialized\n  a method of the module needs the module itself\nhelp: run `tofu init` for this backend in the module"
    )]
    NotInitialized,
    /// The program ignores `TF_ENCRYPTION`.
    #[error(
        "{0} requested no key\nhelp: use OpenTofu 1.10 or later; Terraform cannot encrypt states"
    )]
    NoKeyRequested(String),
    /// The command would run Terraform in a module whose guard file requires encryption. Holds that
    /// file's path.
    #[error(
        "Terraform cannot encrypt states, and {0} requires that\nhelp: run tofu instead, or delete the file to accept an unencrypted state"
    )]
    Terraform(String),
    /// A program wrote the states of these modules under `keyhost exec` without requesting a key.
    #[error(
        "the command left an unencrypted state in {0}\n  it ran a program that ignores TF_ENCRYPTION, such as Terraform, or did not pass that variable on\n\
         help: make it run OpenTofu 1.10 or later, encrypt the state with `keyhost rekey --migrate-from unencrypted`, and replace the secrets in it"
    )]
    LeftUnencrypted(String),
    /// Terragrunt failed, and predates the commands that keyhost uses.
    #[error("{0} cannot describe its units\nhelp: install Terragrunt 1.0 or later")]
    OldTerragrunt(String),
}

impl TofuError {
    pub(super) fn temporary(error: impl ToString) -> Self {
        Self::TemporaryDirectory(error.to_string())
    }
}
