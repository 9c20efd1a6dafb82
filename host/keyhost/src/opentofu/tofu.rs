//! Runs OpenTofu with keys from an [agent](crate::agent).
//!
//! [`Encryption`] generates a `TF_ENCRYPTION` that makes `tofu` start your program for each key,
//! and [`Callback`] responds to those calls:
//!
//! ```no_run
#![doc = include_str!("../../examples/custom_provider.rs")]
//! ```

#[doc(hidden)]
pub mod bypass;
pub mod diagnosis;
#[doc(hidden)]
pub mod fuzzing;
pub mod guard;

pub(crate) mod dependency;
pub(crate) mod local_copy;
pub(crate) mod messages;
pub(crate) mod observed;
pub(crate) mod process;
#[doc(hidden)]
pub mod program;
pub(crate) mod runner;
pub(crate) mod snapshot;
pub(crate) mod spare_copy;
#[doc(hidden)]
pub mod terraform;
pub(crate) mod terragrunt;

mod added_fields;
mod blocks;
mod callback;
mod encryption;
mod error;
mod export;
mod invocation;
mod module;
mod plaintext;
mod prefetch;
mod relay;
mod same_key;
mod scratch;
mod shared;
mod standalone;
mod targets;
mod writer;

pub use callback::Callback;
pub use encryption::{Access, Encryption, is_unencrypted, refusal};
pub use error::TofuError;
pub use invocation::{Invocation, Mode};
pub use module::Module;
pub use standalone::{Form, standalone};

#[doc(hidden)]
pub use crate::keys::key_provider::team::versions::MemberVersion;
pub use crate::keys::migration::{Migration, OtherMethod};
pub use crate::opentofu::compat::names;
pub use crate::opentofu::rekey::{RekeyError, Rekeyed};
pub use crate::opentofu::status::{Status, TeamStatus};
pub use crate::opentofu::unit::root_modules::{find_modules, find_root_modules};
