//! The agent behind `keyhost exec`. It reads each secret once and derives each key once, for a
//! command and all of its descendants.
//!
//! An [`Agent`] holds the configurations and their keys, a [`Server`] serves the agent on a Unix
//! socket, and a [`Client`] sends requests there. [`crate::tofu`] connects OpenTofu to the agent.

pub(crate) mod checks;
pub(crate) mod client;
pub(crate) mod difference;
pub(crate) mod dispatch;
pub(crate) mod expected;
pub(crate) mod outdated;
pub(crate) mod protocol;
pub(crate) mod readers;
pub(crate) mod refusals;
pub(crate) mod server;
pub(crate) mod session;
pub(crate) mod sessions;
pub(crate) mod watch;

mod decrypt;
mod event;
mod options;
mod plaintext;
mod provide;
mod relatives;
mod scope;
mod secrets;
mod terminal;
mod undecryptable;
mod unlock;

pub use client::Client;
pub use event::{Event, EventKind};
pub use options::Options;
pub use secrets::remove_secrets;
pub use server::Server;
pub use session::Session;
pub use sessions::Agent;

pub use crate::opentofu::unit::enclosing::SOCKET_VARIABLE;
#[doc(hidden)]
pub use crate::opentofu::unit::environment::set_leased;
