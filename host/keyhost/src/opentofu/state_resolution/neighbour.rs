//! Recognizes a *neighbour*: a module that shares a repository with keyhost's, but does not use it.
//!
//! The starting configuration can still apply to such a module, as in `tofu -chdir=../other`, so
//! commands examine its states. They must not advise giving those states that key, because neither
//! `tofu` nor keyhost could then read them in their own directory.

use std::path::Path;

use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::FILE_NAME;
use keyhost_config::module::GUARD_FILE;
use keyhost_config::outline::Outline;

use super::lookup::{Lookup, Origin};
use super::site::Site;
use super::tree::may_have_module;
use crate::paths::{directory_of, module_name, repository};

/// Whether the module in the absolute directory `source` has no configuration at or above it, no
/// guard file and no committed block.
pub(crate) fn is_neighbour(lookup: &Lookup, source: &Path) -> bool {
    let lacks_config = match lookup.start() {
        // A named file is meant for every module, unless it is the `keyhost.hcl` of others.
        Some(named) if !lookup.is_enabled => {
            named.ends_with(FILE_NAME)
                && repository(source).is_some_and(|top| directory_of(named).starts_with(top))
                && lookup
                    .starting_with(named, true)
                    .candidates(source)
                    .is_empty()
                && may_have_module(&directory_of(named))
        }
        _ => lookup.candidates(source).is_empty(),
    };
    lacks_config && !has_keyhost_files(source)
}

/// Like [`is_neighbour`]. Terragrunt may generate a guard file in its copy of a unit.
pub(crate) fn is_neighbouring_site(lookup: &Lookup, site: &Site) -> bool {
    matches!(site.origin, Origin::Source(_))
        && is_neighbour(lookup, site.source())
        && !has_keyhost_files(&site.working)
}

/// What replaces the advice to migrate the state of the neighbour in `source`.
pub(crate) fn advice(source: &Path) -> String {
    format!(
        "{} has no keyhost.hcl, so name only the directories that use keyhost; to adopt that module or depend on it, see docs/reference/troubleshooting.md#a-module-without-keyhost",
        module_name(source)
    )
}

/// Whether a module has a guard file or a committed block.
fn has_keyhost_files(module: &Path) -> bool {
    module.join(GUARD_FILE).exists()
        || Outline::read(module, &Inputs::default())
            .state_provider
            .is_some_and(|provider| provider.keyhost_address.is_some())
}
