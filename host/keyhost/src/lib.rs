//! Encrypts OpenTofu states and plans with keys from sandboxed key providers.
//!
//! An operator's [`Config`] names vetted components. [`KeyProviders`] asks them how to derive keys,
//! and performs the derivations. [`StateEncryption`] encrypts and decrypts states and plans as
//! OpenTofu does. [`credentials`] and [`ephemeral`] use the same keys, and an encrypted
//! [store](storage).
//!
//! This decrypts a state:
//!
//! ```no_run
#![doc = include_str!("../examples/decrypt_state.rs")]
//! ```
//!
//! And this embeds a key provider:
//!
//! ```no_run
#![doc = include_str!("../examples/new_key.rs")]
//! ```
//!
//! Features: `compiler`, on by default, compiles components; `redis` stores tokens on a Redis
//! server.

pub mod agent;
pub mod clock;
pub mod credentials;
pub mod defaults;
pub mod envelope;
pub mod ephemeral;
pub mod error;
pub mod external_key_provider;
pub mod file;
pub mod inventory;
pub mod key_provider;
pub mod log_file;
pub mod lone_component;
pub mod readers;
pub mod recovery;
pub mod state;
pub mod storage;
#[doc(hidden)]
pub mod team;
pub mod tofu;
pub mod unit;

mod callbacks;
mod compat;
mod configured;
mod loaded;
mod method;
mod rekey;
mod services;
mod status;

pub use callbacks::Callbacks;
pub use compat::run;
pub use error::{Error, Result};
pub use key_provider::KeyProviders;
pub use key_provider::team::error::TeamError;
pub use keyhost_config::Config;
pub use keyhost_config::inputs::Inputs;
pub use keyhost_config::target::TargetName;
pub use keyhost_native::Reply;
pub use keyhost_policy::log::{LogSink, NoLog};
pub use keyhost_sandbox::component::cache::Cache;
pub use keyhost_secrets::secret::Secret;
pub use loaded::request;
#[doc(hidden)]
pub use method::read_external_answer;
pub use state::StateEncryption;
