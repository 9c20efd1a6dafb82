//! The agent behind `keyhost exec`. It reads each secret once and derives each key once, for a
//! command and all of its descendants.
//!
//! An [`Agent`] holds the configurations and their keys, a [`Server`] offers it on a Unix socket,
//! and a [`Client`] sends requests there. [`crate::tofu`] connects OpenTofu to it.

pub(crate) mod client;
pub(crate) mod protocol;
pub(crate) mod server;
pub(crate) mod session;
pub(crate) mod sessions;

mod decrypt;
mod dispatch;
mod event;
mod options;
mod provide;

pub use client::{Client, SOCKET_VARIABLE};
pub use event::{Event, EventKind};
pub use options::Options;
pub use server::{Server, remove_secrets};
pub use session::Session;
pub use sessions::Agent;
