//! Everything that knows about modules and `tofu`. The modules are layers, whose order is in
//! `tests/source/layout.rs`.

pub mod defaults;
#[doc(hidden)]
pub mod fuzzing;
pub mod inventory;
#[doc(hidden)]
pub mod team_commands;

pub(crate) mod public;
pub(crate) mod rekey;
pub(crate) mod runner;
pub(crate) mod state_resolution;

mod agent;
mod encryption;
mod request;
mod rules;
mod safeguards;
mod server;
mod status;
