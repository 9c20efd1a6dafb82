//! Loads keyhost's configuration: parses and merges files, evaluates variables, and decodes blocks
//! according to components' descriptors. Errors point to a file, line and column.
//!
//! **This crate is internal to keyhost.** Use `keyhost` to embed the host, `keyhost-compliance` to
//! test a component, and `keyhost-guest` to write one. Its API changes freely.

pub mod source;
#[doc(hidden)]
pub mod terragrunt;

mod blocks;
mod config;
mod edit;
mod language;
mod load;
mod parse;
mod tofu_module;

pub use blocks::{decode, method, recovery, storage, target};
pub use config::Config;
pub use edit::pin;
pub use load::context::Context;
pub use load::secret_source::KeySecret;
pub use load::{inputs, module, program, workspace};
pub use parse::{reference, syntax};
pub use tofu_module::outline;
#[doc(hidden)]
pub use {
    blocks::states,
    edit::encryption_editor,
    language::evaluate::OtherValue,
    language::origin,
    load::paths,
    load::secret_source::run_secret_command,
    parse::template,
    tofu_module::{backend, module_values, requirements},
};

/// Bundled components and `component` blocks: their files, pins, grants and limits.
pub mod components {
    #[doc(hidden)]
    pub use crate::blocks::components::listing::Listing;
    pub use crate::blocks::components::{
        ComponentConfig, ComponentSource, Signer, run_token_command, store_directory, stored_path,
    };
    pub use crate::edit::component_editor::ComponentEditor;
}

/// Finds the configuration for a directory: the nearest `keyhost.hcl` in that directory or a
/// parent, up to the root of the Git repository.
pub mod lookup {
    #[doc(hidden)]
    pub use crate::blocks::assemble::encryption_blocks;
    pub use crate::load::lookup::*;
}
