//! Runs OpenTofu with keys from an [agent](crate::agent).
//!
//! [`Encryption`] generates a `TF_ENCRYPTION` that makes `tofu` start your program for each key,
//! and [`Callback`] answers those calls:
//!
//! ```no_run
#![doc = include_str!("../examples/custom_provider.rs")]
//! ```

pub mod diagnosis;
pub mod guard;
pub mod names;

pub(crate) mod local_state;

mod blocks;
mod callback;
mod encryption;
mod invocation;
mod migration;
mod standalone;
mod survey;
mod targets;
mod writer;

pub use callback::Callback;
pub use encryption::{Encryption, is_unencrypted, refusal};
pub use invocation::{Invocation, Mode};
pub use migration::{Access, Migration, OtherMethod};
pub use standalone::{Form, standalone};
