//! The agent behind `keyhost exec`. It reads each secret once and derives each key once, for a
//! command and all of its descendants.
//!
//! An [`Agent`] holds the configurations and their keys, a [`Server`] serves the agent on a Unix
//! socket, and a [`Client`] sends requests there. [`crate::tofu`] connects OpenTofu to the agent.

pub use keyhost_keys::agent::{Client, SOCKET_VARIABLE};
pub use keyhost_tofu::{Agent, Event, EventKind, Options, Server, Session, remove_secrets};
