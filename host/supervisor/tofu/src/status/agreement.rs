//! Finds out whether the key that this user has for a configuration is the key of all its states.

use std::ops::ControlFlow;
use std::path::Path;

use keyhost_config::paths::canonical;
use keyhost_keys::error::Result;

use crate::inventory::{Gap, Inventory, Schedule, Verdict, visit_states};
use crate::runner::module::Module;

/// Whether the encrypting method of the configuration at `path` decrypts every state that uses that
/// configuration. Returns `false` if a state cannot be read, or the search may have missed one.
pub fn all_states_have_key_of(
    inventory: &mut Inventory<'_>,
    path: &Path,
    schedule: &Schedule<'_>,
) -> bool {
    let mut entries = inventory.scan(&[Path::new(".").join(path.parent().unwrap_or(path))]);
    if entries.iter().any(|entry| may_hide_state(&entry.gaps)) {
        return false;
    }
    entries.retain(|entry| !matches!(entry.verdict, Verdict::Skipped(_)));

    let path = canonical(path);
    let agrees = |module: &Module<'_>, workspace: &str| agrees(module, workspace, &path);
    let mut all_agree = true;
    visit_states(inventory, entries, schedule, agrees, |visited| {
        all_agree &= !may_hide_state(&visited.gaps) && matches!(visited.result, Ok(true));
        if all_agree {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    });
    all_agree
}

/// A module that has not been applied yet leaves a gap too.
fn may_hide_state(gaps: &[Gap]) -> bool {
    gaps.iter()
        .any(|gap| !gap.may_be_undeployed() && !gap.is_absent_local_state())
}

fn agrees(module: &Module<'_>, workspace: &str, config: &Path) -> Result<bool> {
    let unit = module.unit(workspace)?;
    if canonical(&unit.loaded.path) != config {
        return Ok(true);
    }

    let status = module.compare(workspace, &module.runner.agent().session(&unit.loaded))?;
    Ok(!status.exists || (status.method.is_some() && !status.has_other_key))
}
