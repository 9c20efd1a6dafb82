//! Writes the lists of states that team keys have, and reports their changes.

use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_keys::migration::Migration;
use keyhost_secrets::message::Advice;
use keyhost_tofu::inventory::list_known_states;

use super::gitignore::report_ignored;
use crate::cli::Global;
use crate::{files, modules, stderr};

/// Lists the known locations of the modules in and below `directory`. Adds that to `report`.
pub(crate) fn update(global: &Global, directory: &Path, report: &mut Advice) -> anyhow::Result<()> {
    let mut inventory = modules::inventory(global, global.tofu_encryption()?, Migration::None)?;
    let known = list_known_states(&mut inventory, directory)?;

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
    Ok(())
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
