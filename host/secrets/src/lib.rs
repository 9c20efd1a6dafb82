//! Secret handling: memory that is wiped, redaction of output, and cryptography on secrets.

pub mod crypto;
#[doc(hidden)]
pub mod env_path;
pub mod file;
#[doc(hidden)]
pub mod message;
pub mod process;
#[doc(hidden)]
pub mod process_group;
pub mod secret;
pub mod sha256;
pub mod shown_text;
#[doc(hidden)]
pub mod terminal;
pub mod threads;

mod compat;
mod memory;

pub use compat::watched;
