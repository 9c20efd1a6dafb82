//! Writes the lists of states that team keys have, and reports their changes.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_keys::migration::Migration;
use keyhost_secrets::message::Advice;
use keyhost_tofu::inventory::{Inventory, list_known_states, with_jobs};

use super::gitignore::report_ignored;
use crate::cli::Global;
use crate::error::Result;
use crate::{files, modules, stderr};

/// How many Terragrunt units are evaluated at once, as in `status`.
pub(super) const JOBS: NonZeroUsize = NonZeroUsize::new(8).unwrap();

/// Lists the known locations of the modules in and below `directory`. Adds that to `report`.
pub(crate) fn update(global: &Global, directory: &Path, report: &mut Advice) -> Result<()> {
    let known = list_known_states(&mut inventory(global)?, directory)?;

    for list in known.changed.iter().map(|path| written(path)) {
        // A new key file comes with its list.
        if !report.to_string().contains(&list) {
            *report += &list;
        }
    }

    if !known.unlocated.is_empty() {
        let names: Vec<_> = known
            .unlocated
            .iter()
            .map(|path| super::module_name(path))
            .collect();
        *report += &format!(
            "cannot locate the states of {}; before a CI job writes one, initialize its module and run this command again\n",
            names.join(", ")
        );
    }

    for (unit, reason) in &known.failed_units {
        *report += &format!(
            "cannot locate the states of {}: {}; before a CI job writes one, initialize the unit and run this command again\n",
            super::module_name(unit),
            reason.sanitized_line()
        );
    }
    Ok(())
}

/// An inventory for evaluating the modules' backends.
pub(crate) fn inventory(global: &Global) -> Result<Inventory<'_>> {
    let inventory = modules::inventory(global, global.tofu_encryption()?, Migration::None)?;
    Ok(with_jobs(inventory, JOBS))
}

/// The lines of a report about a list that is new or has changed.
pub(crate) fn written(list: &Path) -> String {
    let list = relative(list);
    format!("wrote {}: commit it\n", files::shown(&list)) + &report_ignored(&list)
}

/// Tells the user about the lists that a write has changed.
pub(crate) fn note_changed(lists: impl IntoIterator<Item = PathBuf>) {
    for list in lists {
        let name = files::shown(&relative(&list));
        stderr::note(&format!(
            "note: updated the list of states in {name}: commit it"
        ));
    }
}
