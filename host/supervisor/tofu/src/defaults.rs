//! Default locations of the user's configuration, cache and store.

use std::path::PathBuf;

use keyhost_config::lookup;
use keyhost_secrets::env_path;

use super::state_resolution::standalone::find_config;

pub use super::state_resolution::standalone::named_config;

/// The name of the configuration file in the working directory.
pub const CONFIG: &str = lookup::FILE_NAME;

/// The name of the file beside the configuration that has a generated passphrase.
pub const PASSPHRASE_FILE: &str = "keyhost.passphrase";

/// [`named_config`], or else the result of the [lookup], or else [`CONFIG`].
pub fn config() -> PathBuf {
    named_config()
        .or_else(|| find_config("".as_ref()).ok()?)
        .unwrap_or_else(|| CONFIG.into())
}

/// The compile cache: `$KEYHOST_CACHE_DIR`, `$XDG_CACHE_HOME/keyhost` or
/// `~/.cache/keyhost`.
pub fn cache() -> Option<PathBuf> {
    let cache_home =
        env_path::absolute("XDG_CACHE_HOME").or_else(|| Some(env_path::home()?.join(".cache")));
    env_path::get("KEYHOST_CACHE_DIR").or_else(|| Some(cache_home?.join("keyhost")))
}
