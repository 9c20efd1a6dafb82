//! Default locations of the user's configuration and cache.

pub use keyhost_tofu::defaults::{CONFIG, cache, config, named_config};
