//! Finds the data of a module that `rekey` leaves readable: a Terragrunt unit that its search
//! misses, and unencrypted backups.
//!
//! Terragrunt may run `tofu` in a copy of a unit, called a [`Download`]. The site's `working`
//! directory is then that copy, and its `source` is the original.

use std::path::PathBuf;

use keyhost_config::backend::BackendBlock;
use keyhost_config::lookup::relative;
use keyhost_secrets::message::{Message, message};

use super::Site;
use crate::opentofu::state_resolution::backend::is_file_encrypted;
use crate::opentofu::state_resolution::download::Download;
use crate::opentofu::state_resolution::gap::Suggestion;
use crate::opentofu::state_resolution::lookup::{Lookup, Origin};
use crate::opentofu::state_resolution::tree::UNIT_FILES;
use crate::paths::{canonical, module_name};

impl Site {
    /// A warning if `rekey` would not find this Terragrunt unit. Its search knows a unit by the
    /// file `terragrunt.hcl`, and misses one that runs with `--config prod.hcl`.
    pub(crate) fn unlisted_unit(&self, lookup: &Lookup) -> Option<Message> {
        // Only a working directory that is Terragrunt's copy shows that Terragrunt runs here.
        Download::containing(&self.working)?;
        let source = self.source();
        if UNIT_FILES.iter().any(|name| source.join(name).exists()) {
            return None;
        }
        // The search takes it for a root module.
        if matches!(BackendBlock::read(source), Ok(Some(_))) {
            return None;
        }
        let declared = lookup.declared(source).unwrap_or_default();
        if declared.is_excluded || !declared.locations.is_empty() {
            return None;
        }

        let warning = message!(
            "`rekey` will not find the state of {}, so a removed member could still read it",
            module_name(source),
            cause = "Terragrunt runs there without a terragrunt.hcl",
            help = "name each unit's configuration terragrunt.hcl, in a directory of its own"
        );
        // An exclusion needs the unit's source directory, which must be known, and must be below
        // the configuration's own.
        let suggestion = Suggestion::new(&declared, source);
        if suggestion.is_top() || !matches!(self.origin, Origin::Source(_)) {
            return Some(warning);
        }
        let exclusion = suggestion.exclude_file(source);
        Some(warning.help(format!("to leave the state out on purpose, {exclusion}")))
    }

    /// The unencrypted local backups, and the copies of local states and backups that Terragrunt
    /// made along with the unit's other files.
    pub(crate) fn unencrypted_backups(&self) -> Vec<PathBuf> {
        let mut backups = self.backend.unencrypted_backups(&self.working);
        if self.working == self.source() {
            return backups;
        }

        let workspaces = self.backend.local_workspaces();
        let states = workspaces
            .iter()
            .filter_map(|name| self.backend.state_path(name));
        // Terragrunt's copy of a file has the same relative path as the original.
        let originals: Vec<_> = states
            .chain(backups.iter().map(|path| canonical(path)))
            .collect();
        for original in &originals {
            if let Ok(inside) = original.strip_prefix(self.source())
                && let copy = self.working.join(inside)
                && !originals.contains(&copy)
                && is_file_encrypted(&copy) == Some(false)
            {
                backups.push(relative(&copy));
            }
        }
        backups
    }
}
