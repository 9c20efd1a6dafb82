//! Default locations of the user's configuration, cache and store.

use std::env;
use std::path::PathBuf;

use keyhost_config::lookup;

use crate::unit::find_config;

/// The name of the configuration file in the working directory.
pub const CONFIG: &str = lookup::FILE_NAME;

/// The configuration that `KEYHOST_CONFIG` names.
pub fn named_config() -> Option<PathBuf> {
    env::var_os("KEYHOST_CONFIG")
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
}

/// [`named_config`], or else the result of the [lookup], or else [`CONFIG`].
pub fn config() -> PathBuf {
    let found = named_config().or_else(|| find_config("".as_ref()).ok()?);
    found.unwrap_or_else(|| CONFIG.into())
}

/// The compile cache: `$KEYHOST_CACHE_DIR`, `$XDG_CACHE_HOME/keyhost` or
/// `~/.cache/keyhost`.
pub fn cache() -> Option<PathBuf> {
    let named = env::var_os("KEYHOST_CACHE_DIR").filter(|path| !path.is_empty());
    if named.is_some() {
        return named.map(PathBuf::from);
    }
    let home = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
    Some(home?.join("keyhost"))
}

/// The default store file: `$XDG_DATA_HOME/keyhost/storage.redb` or
/// `~/.local/share/keyhost/storage.redb`.
pub(crate) fn storage() -> Option<PathBuf> {
    let home = absolute("XDG_DATA_HOME").or_else(|| Some(absolute("HOME")?.join(".local/share")));
    Some(home?.join("keyhost/storage.redb"))
}

/// The path in an environment variable, if it is absolute.
fn absolute(variable: &str) -> Option<PathBuf> {
    let path = PathBuf::from(env::var_os(variable)?);
    path.is_absolute().then_some(path)
}
