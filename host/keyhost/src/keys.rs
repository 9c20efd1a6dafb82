//! The key path: providers, envelopes, states, the team key file, tokens and leases.
//!
//! This tree uses neither of the other two. It reaches KMS components through [`crate::built_in`].

pub(crate) mod cache;
pub mod clock;
pub mod credentials;
pub mod envelope;
pub mod ephemeral;
pub mod external_key_provider;
pub mod file;
pub mod log_file;
pub mod lone_component;
mod program;
pub mod readers;
pub mod recovery;
pub mod state;
pub mod storage;
pub(crate) mod team;

pub(crate) mod callbacks;
pub(crate) mod configured;
pub(crate) mod decision;
pub(crate) mod key_provider;
pub(crate) mod loaded;
pub(crate) mod method;
pub(crate) mod migration;
pub(crate) mod overridden;
pub(crate) mod services;
