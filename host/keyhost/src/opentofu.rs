//! Everything that knows about modules and `tofu`: units, the agent, running `tofu` and Terragrunt,
//! the inventory, and the commands that work on many states.

pub mod agent;
pub mod defaults;
pub mod inventory;
#[doc(hidden)]
pub mod team;
pub mod tofu;
pub mod unit;

pub(crate) mod compat;

mod git;
mod own_block;
mod rekey;
mod status;
