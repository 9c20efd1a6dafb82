//! Callbacks through which the library interacts with the user.

/// The user interface of a program that embeds keyhost. The defaults suit an unattended service.
pub trait Callbacks: Send + Sync {
    /// Shows a warning. It contains no secret.
    fn warn(&self, _message: &str) {}

    /// Whether a user can answer a prompt from a variable's `command`. If so, a passphrase from the
    /// environment is compared with that command's output before it encrypts anything.
    fn can_prompt(&self) -> bool {
        false
    }
}

/// The default callbacks.
pub(crate) struct Unattended;

impl Callbacks for Unattended {}
