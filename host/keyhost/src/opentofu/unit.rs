//! Determines which states exist, and which configuration protects each of them.
//!
//! The commands share this logic, so the readers of a state do not depend on how `tofu` was
//! started. Any ambiguity is a [`UnitError`].

pub(crate) mod backend;
pub(crate) mod caller;
pub(crate) mod command_check;
pub(crate) mod command_line;
pub(crate) mod data_sources;
pub(crate) mod declared;
pub(crate) mod discovery;
pub(crate) mod download;
pub(crate) mod enclosing;
pub(crate) mod environment;
pub(crate) mod gap;
pub(crate) mod loader;
pub(crate) mod local_state;
pub(crate) mod location;
pub(crate) mod lookup;
pub(crate) mod resolver;
pub(crate) mod root_modules;
pub(crate) mod site;
pub(crate) mod suggestion;
pub(crate) mod survey;
pub(crate) mod tree;

mod ancestors;
mod backend_files;
mod environments;
pub(crate) mod error;
mod fallback;
mod sparse;
mod standalone;
mod state_paths;
mod worktree;

#[doc(hidden)]
pub use environments::{Evaluated, environments};
pub use error::UnitError;
#[doc(hidden)]
pub use standalone::{
    check_printed_values, enclosing_config, find_config, find_config_for_tofu, find_state_config,
    has_enclosing_files, has_nested_config, load_config, load_config_for_tofu,
    load_config_without_state, refuse_unsearched_config,
};
#[doc(hidden)]
pub use state_paths::StatePaths;
