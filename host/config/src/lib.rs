//! Loads keyhost's configuration: parses and merges files, evaluates variables, and decodes blocks
//! according to components' descriptors. Errors point to a file, line and column.
//!
//! **This crate is internal to keyhost.** Use `keyhost` to embed the host, `keyhost-compliance` to
//! test a component, and `keyhost-guest` to write one. Items that were released keep working.

#[doc(hidden)]
pub mod backend;
pub mod components;
pub mod decode;
#[doc(hidden)]
pub mod encryption_editor;
pub mod inputs;
pub mod lookup;
pub mod method;
pub mod module;
#[doc(hidden)]
pub mod module_values;
#[doc(hidden)]
pub mod origin;
pub mod outline;
pub mod pin;
pub mod program;
pub mod recovery;
pub mod reference;
#[doc(hidden)]
pub mod requirements;
pub mod source;
#[doc(hidden)]
pub mod states;
pub mod storage;
pub mod syntax;
pub mod target;
#[doc(hidden)]
pub mod template;
pub mod workspace;

mod assemble;
mod blocks;
mod config;
mod context;
mod convert;
mod document;
mod encryption;
mod environment;
mod evaluate;
mod functions;
mod graph;
mod hcl;
mod heredoc;
mod json;
mod key_graph;
mod key_secrets;
mod language;
mod layout;
mod locals;
mod member;
mod merge;
mod module_hcl;
mod names;
mod nfc;
mod overrides;
mod parser;
mod plugins;
mod read;
mod scanner;
mod secret_source;
mod sources;
mod spans;
mod unreadable;
mod uses;
mod variable;
mod variable_type;
mod variables;
mod visible;
mod watch;

pub use config::Config;
pub use context::Context;
pub use secret_source::KeySecret;
#[doc(hidden)]
pub use secret_source::run_secret_command;
