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
mod discovery;
mod encryption;
mod invocation;
mod migration;
mod module;
mod prefetch;
mod process;
mod rekey;
mod standalone;
mod status;
mod survey;
mod targets;
mod terragrunt;
mod writer;

pub use callback::Callback;
pub use discovery::{find_modules, find_root_modules};
pub use encryption::{Encryption, is_unencrypted, refusal};
pub use invocation::{Invocation, Mode};
pub use migration::{Access, Migration, OtherMethod};
pub use module::Module;
pub use rekey::Rekeyed;
pub use standalone::{Form, standalone};
pub use status::Status;
