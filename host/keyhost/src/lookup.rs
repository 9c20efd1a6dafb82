//! Finds the configuration for a directory: the nearest `keyhost.hcl` in that directory or a
//! parent, up to the root of the Git repository.

pub use keyhost_config::lookup::{FILE_NAME, candidates, find, relative};
