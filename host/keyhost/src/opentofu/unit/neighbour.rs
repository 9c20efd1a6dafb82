//! Recognizes a *neighbour*: a module that shares a repository with keyhost's, but does not use it.
//!
//! The starting configuration can still apply to such a module, as in `tofu -chdir=../other`, so
//! commands examine its states. They must not advise giving those states that key, because neither
//! `tofu` nor keyhost could then read them in their own directory.

use std::path::Path;

use keyhost_config::inputs::Inputs;
use keyhost_config::module::GUARD_FILE;
use keyhost_config::outline::Outline;

use super::lookup::Lookup;

/// Whether the module in the absolute directory `source` has no configuration at or above it, no
/// guard file and no committed block.
pub(crate) fn is_neighbour(lookup: &Lookup, source: &Path) -> bool {
    lookup.candidates(source).is_empty() && !has_keyhost_files(source)
}

/// Whether a module has a guard file or a committed block.
pub(crate) fn has_keyhost_files(module: &Path) -> bool {
    module.join(GUARD_FILE).exists()
        || Outline::read(module, &Inputs::default())
            .state_provider
            .is_some_and(|provider| provider.keyhost_address.is_some())
}
