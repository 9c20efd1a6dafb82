//! Why a team key cannot be used or changed.

use keyhost_config::reference::Address;
use keyhost_secrets::{message, terminal};

use crate::error::Blame;

const RESTORE: &str = "restore the file from Git, and change it only with `keyhost team`";

/// A team key cannot be used or changed. Its strings are already sanitized for display.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TeamError {
    /// The key file does not exist.
    #[error(
        "the team key file {0} does not exist\nhelp: restore it from Git; if it is lost, run `keyhost team init`, then `keyhost rekey --recovery-identity` with your private key"
    )]
    Missing(String),
    /// The key file cannot be read or written.
    #[error("cannot {action} {file}\n  {cause}")]
    #[non_exhaustive]
    Io {
        /// The operation that failed: `read` or `write`.
        action: &'static str,
        /// The file.
        file: String,
        /// The operating system's error.
        cause: String,
    },
    /// The key file cannot be parsed.
    #[error(
        "{place} is not a valid team key file\n  {}",
        message::with_help(cause, Some(RESTORE))
    )]
    #[non_exhaustive]
    Malformed {
        /// The file.
        place: String,
        /// What is wrong, and on which line.
        cause: String,
    },
    /// The key file has Git's conflict markers.
    #[error("{0} has an unresolved merge conflict\nhelp: run `keyhost team merge`")]
    Conflict(String),
    /// The key file fails authentication.
    #[error("{0} is damaged or was edited by hand\nhelp: {RESTORE}")]
    Modified(String),
    /// This user cannot unlock the file as any of its members.
    #[error("{}", locked(file, reasons, *is_member))]
    #[non_exhaustive]
    Locked {
        /// The key file.
        file: String,
        /// Why each attempt to unlock the file failed.
        reasons: Vec<String>,
        /// Whether the user is known to have a member's key, which could not be used.
        is_member: bool,
    },
    /// Data is from a generation that is newer than the file.
    #[error(
        "the data uses generation {number} of the team key, but {file} ends at generation {current}\nhelp: update your checkout"
    )]
    #[non_exhaustive]
    NewerGeneration {
        /// The key file.
        file: String,
        /// The data's generation.
        number: u32,
        /// The file's current generation.
        current: u32,
    },
    /// Data is from a generation that the file does not list, such as one from another Git branch
    /// or another key file.
    #[error(
        "the data uses a generation {number} that {file} does not have\n  it was encrypted on another branch or with another key file, or it is forged\nhelp: update your checkout; to combine two branches, run `keyhost team merge`"
    )]
    #[non_exhaustive]
    UnknownGeneration {
        /// The key file.
        file: String,
        /// The data's generation.
        number: u32,
    },
    /// Data is from a retired generation.
    #[error(
        "the data uses generation {0} of the team key, which is retired\n  a former member could have forged it\nhelp: if you trust it, such as a backup, pass --allow-retired"
    )]
    Retired(u32),
    /// A plan is from an earlier generation.
    #[error(
        "the plan uses generation {0} of the team key, which is no longer current\nhelp: create the plan again"
    )]
    OldPlan(u32),
    /// The metadata fails authentication.
    #[error(
        "the team key's metadata or the recovery entry was modified\nhelp: find out who wrote to the backend, and restore the previous version"
    )]
    ModifiedMetadata,
    /// A state of the current generation has a reader that the file does not list.
    #[error(
        "{0} can read it, but is not in the key file\nhelp: update your checkout; if that key was added on a branch that is not merged, run `keyhost team rotate`"
    )]
    UnlistedReader(String),
    /// A team key is configured for data that `keyhost rekey` does not re-encrypt.
    #[error(
        "{0} can protect only states and plans\n  `keyhost rekey` does not reach other data, so `keyhost team retire` would lock it\nhelp: use a passphrase or a KMS key here"
    )]
    NotRekeyed(Address),
    /// The `recovery` block lists a key that the file does not have.
    #[error(
        "the `recovery` block lists {key}, which is not in {file}\nhelp: add it with `keyhost team add --recovery`, or remove it from the block"
    )]
    #[non_exhaustive]
    RecoveryBlock {
        /// The key file.
        file: String,
        /// The recovery key.
        key: String,
    },
    /// A change to the key file breaks a rule. The message ends with help.
    #[error("{0}")]
    Refused(String),
}

impl TeamError {
    pub(crate) fn blame(&self) -> Blame {
        match self {
            Self::Missing(_)
            | Self::Malformed { .. }
            | Self::Conflict(_)
            | Self::Modified(_)
            | Self::NotRekeyed(_)
            | Self::RecoveryBlock { .. } => Blame::Configuration,
            _ => Blame::Other,
        }
    }
}

/// The error for a refused change to the key file.
pub(crate) fn refused(message: impl AsRef<str>) -> crate::Error {
    TeamError::Refused(message::arrange(message.as_ref())).into()
}

fn locked(file: &str, reasons: &[String], is_member: bool) -> String {
    let text = format!(
        "cannot unlock {file} as any of its members\n  {}",
        reasons.join("\n  ")
    );
    // A user who could not be prompted may still be a member, so the help on becoming one is left
    // out.
    match is_member
        || terminal::UNAVAILABLE
            .lines()
            .all(|line| text.contains(line))
    {
        true => message::arrange(&text),
        false => message::arrange(&format!(
            "{text}\nhelp: to become a member, have one run `keyhost team add` with your public key"
        )),
    }
}
