//! When a check runs.
//!
//! A refusal must come before `tofu` changes a resource, because it could not save the state after a
//! later one. That leaves two chances. `tofu` requests the key to write with when it starts, and it
//! sends the state's metadata when it reads that state, under its lock. It makes several requests each
//! time, and most moments select some of them.
//!
//! keyhost's own commands change nothing before they write, so they submit a write once they have read
//! the old data, and every moment up to then applies. `rekey` also submits one before it reads.

use super::write::{Destination, Old, RekeyMode, Write};
use crate::agent::protocol::Role;

#[derive(Clone, Copy)]
pub(super) enum Moment {
    /// Each request, even one for a key that only decrypts.
    Every,
    /// Each request that `tofu` makes [before it opens the state](super::KeyRequest::is_early).
    Early,
    /// An early request of a command that [writes](super::KeyRequest::precedes_write).
    BeforeWrite,
    /// The one early request at which the command's [keys are checked](super::KeyRequest::is_start).
    Start,
    /// The start of a `tofu` command that the user has chosen.
    UsersStart,
    /// The start or, for a `tofu` that encrypts nothing, its request to a probe or a fallback.
    FirstCall,
    /// The old data is known, or `tofu` is decrypting it.
    Read,
    /// keyhost is about to replace the data itself. A check may prompt then, or change a file.
    Replace,
}

impl Moment {
    pub(super) fn applies_to(self, write: &Write<'_>) -> bool {
        let has_read = !matches!(write.old, Old::Unread);
        match (self, write.destination) {
            (Self::Every, _) => true,
            // The client applies the other rules itself, because only it knows what it encrypts.
            (_, Destination::Client { .. }) => false,

            (Self::Early, Destination::Tofu(request)) => request.is_early(),
            (Self::BeforeWrite, Destination::Tofu(request)) => request.precedes_write(),
            (Self::Start, Destination::Tofu(request)) => request.is_start(),
            (Self::UsersStart, Destination::Tofu(request)) => request.is_users_start(),
            (Self::FirstCall, Destination::Tofu(request)) => {
                request.is_start() || matches!(request.call.role, Role::Probe | Role::Read { .. })
            }
            // A key provider gets metadata when `tofu` reads. The method `Decrypt` gets only ciphertext.
            (Self::Read, Destination::Tofu(request)) => {
                request.stored.is_some() || matches!(request.call.role, Role::Decrypt)
            }
            (Self::Replace, Destination::Tofu(_)) => false,

            (Self::Early | Self::BeforeWrite | Self::Start | Self::FirstCall, _) => true,
            (Self::UsersStart, _) => false,
            (Self::Read, _) => has_read,
            (Self::Replace, Destination::Rekey(state)) => {
                has_read && state.mode != RekeyMode::Preview
            }
            (Self::Replace, Destination::File(_)) => has_read,
        }
    }
}
