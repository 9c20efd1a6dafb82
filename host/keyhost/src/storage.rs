//! Selects the store that credentials helpers and ephemeral resources use.

pub use keyhost_keys::storage::{Bucket, Storage, configured};
