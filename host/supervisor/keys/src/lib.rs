//! Puts the host, the native providers, the team key and the agent together as
//! [`KeyProviders`](key_provider::KeyProviders), and encrypts states, plans and tokens with their
//! keys. It never runs `tofu`.
//!
//! **This crate is internal to keyhost.** Use `keyhost` to embed the host, `keyhost-compliance` to
//! test a component, and `keyhost-guest` to write one. Its API changes freely.
//!
//! `keyhost` exports some of these types, and with them all their public methods. So what only
//! keyhost's own crates need is in an `impl` block with `#[doc(hidden)]`, which is no part of that API.

// A module's documentation is its reader's guide, so it names private items too.
#![allow(rustdoc::private_intra_doc_links)]

pub mod agent;
pub mod credentials;
pub mod decision;
pub mod ephemeral;
pub mod error;
pub mod key_provider;
pub mod kms_review;
pub mod log_file;
pub mod method;
pub mod migration;
pub mod old_secrets;
pub mod overridden;
pub mod permit;
pub mod recovery;
pub mod state;
pub mod storage;

mod services;
