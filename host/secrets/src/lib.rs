//! Secret handling: memory that is wiped, redaction of output, and cryptography on secrets.
//!
//! **This crate is internal to keyhost.** Use `keyhost` to embed the host, `keyhost-compliance` to
//! test a component, and `keyhost-guest` to write one. Its API changes freely.

#[doc(hidden)]
pub mod authorization;
pub mod crypto;
#[doc(hidden)]
pub mod env_path;
pub mod file;
#[doc(hidden)]
pub mod message;
pub mod process;
#[doc(hidden)]
pub mod process_group;
#[doc(hidden)]
pub mod process_table;
pub mod secret;
pub mod sha256;
pub mod shown_text;
#[doc(hidden)]
pub mod terminal;
pub mod text;
pub mod threads;

mod memory;
