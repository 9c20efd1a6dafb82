//! Runs real clients and servers for keyhost's tests.
//!
//! Every function panics on failure, including when a tool is missing. `make tools` installs
//! the tools and `make guests` builds the guests.

mod client;
mod owner;
mod paths;
mod process;
mod server;
mod skip;
pub mod strace;

pub use client::Client;
pub use owner::give_away;
pub use paths::{built_guest, component, example, guest, repository, tool, tools};
pub use process::{Run, Running, converse, eventually, run};
pub use server::{Server, free_port};
pub use skip::skipped;
