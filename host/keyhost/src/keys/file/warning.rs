//! Problems that arise after a file has been replaced.

use std::io;

/// A problem that did not prevent the replacement. Its message has no subject, so print it after
/// the file's name.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Warning {
    /// The directory could not be synced.
    #[error("was written but not synced, so a power failure could undo the change: {0}")]
    NotDurable(io::Error),
    /// The old mode could not be restored.
    #[error("now has mode 600: {0}")]
    ModeChanged(io::Error),
    /// A process that had the old file open will fail to read it.
    #[error(
        "was open in another process\nhelp: a tofu that was waiting for the lock will stop without changes; run it again"
    )]
    WriterStopped,
    /// A process has the old file open, and nothing keeps it from writing there.
    #[error(
        "was open in another process, whose writes will be LOST\nhelp: if tofu was waiting for the lock, stop it now"
    )]
    WritesLost,
}
