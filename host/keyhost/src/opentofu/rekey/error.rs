//! The reasons for which `rekey` refuses or fails.

use keyhost_secrets::message;

/// A state cannot be re-encrypted safely.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RekeyError {
    /// The backend's locking is off. The string names the setting that turns it on.
    #[error(
        "the backend does not lock, so rekeying could overwrite a concurrent apply\nhelp: set `{0}` in the backend block, or stop all other runs and pass --allow-unlocked"
    )]
    NoLocking(&'static str),
    /// The state's primary method has no key provider.
    #[error("{0} has no key provider\nhelp: use an `aes_gcm` method with a key provider")]
    NoKeyProvider(String),
    /// The state that was read back is not the one that was written.
    #[error(
        "the backend did not return the state with its new key\nhelp: wait for other runs to finish, then try again"
    )]
    NotVerified,
    /// This `tofu` does not know all fields of the state. The string lists them.
    #[error(
        "this tofu would drop fields of the state: {0}\nhelp: use a later tofu; to move a state from Terraform without those fields, run `keyhost exec --migrate-from unencrypted -- tofu apply`"
    )]
    DropsFields(String),
    /// This `tofu` does not meet the module's `required_version`, which the string holds, and keyhost
    /// cannot see which fields the state has.
    #[error(
        "this tofu does not meet the module's required_version ({0}), so it might drop fields of the state\nhelp: use a tofu version that meets the constraint, or correct the constraint"
    )]
    RequiredVersion(String),
    /// A copy of the state cannot be read after it was rewritten. The string says why.
    #[error("a rewritten copy cannot be read back, so the state was left unchanged\n  {}", nested(.0))]
    UnreadableCopy(String),
    /// The state could not be read after an attempt to write it.
    #[error(
        "cannot confirm that the state is still readable\n  {}\nhelp: a readable copy is in {copy}; if no one can read the state, store that file at {location}, and otherwise delete it",
        nested(.cause)
    )]
    #[non_exhaustive]
    Unconfirmed {
        /// Why the write or the read failed.
        cause: String,
        /// The path of a copy of the state under the new encryption.
        copy: String,
        /// The state's location in its backend.
        location: String,
    },
}

/// Formats an error as the cause of another, whose advice replaces its own.
fn nested(cause: &str) -> String {
    message::without_help(cause).replace("\n  ", "\n    ")
}
