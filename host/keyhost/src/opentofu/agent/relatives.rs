//! Finds the other configurations whose keys may read a module's data.
//!
//! When a directory gets its own `keyhost.hcl`, its state still has the parent directory's key
//! until it is next written. Such a configuration is a *relative*. So are the one that the command
//! started with, and the module's own file as loaded earlier or for another workspace.
//!
//! Anyone who has a relative's key could forge the state. [`decide`] therefore *excludes* relatives
//! for a module with a team key or `enforced = true`, unless the user passes `--migrate-from
//! parent`. It is more lenient for a Terragrunt *dependency* whose own configuration is unknown,
//! because a relative may be that configuration.
//!
//! This file describes the relatives to `decide`, and maps its result back to their sessions.

use std::sync::Arc;

use keyhost_config::target::{NamedMethod, TargetName};

use super::Agent;
use super::session::Session;
use crate::keys::decision::{Circumstances, Decision, Key, Relative, decide};
use crate::keys::migration::Migration;
use crate::opentofu::state_resolution::loader::Loaded;
use crate::opentofu::state_resolution::lookup::Origin;
use crate::opentofu::state_resolution::resolver::Unit;

/// The part of a decision that concerns other configurations.
#[derive(Default)]
pub(crate) struct Relatives {
    /// Each configuration with those of its methods that may read the data.
    pub(crate) admitted: Vec<(Arc<Session>, Vec<NamedMethod>)>,
    /// Whether `--migrate-from parent` would admit the keys of another file or workspace, and so is
    /// worth suggesting if decryption fails.
    pub(crate) excludes_parent: bool,
}

/// Decides which of the configurations `others` may read a target of `unit`, which is one state
/// with its configuration. None may if the unit's own target is invalid.
///
/// Nor may any if `may_be_elsewhere`: the command applies a saved plan that could belong to another
/// backend location. Only decryption with this location's own key proves that it does not.
pub(crate) fn relatives_among(
    agent: &Agent,
    others: &[Arc<Loaded>],
    unit: &Unit,
    target: &TargetName,
    migration: &Migration,
    may_be_elsewhere: bool,
) -> Relatives {
    let session = agent.session(&unit.loaded);
    let own = &unit.loaded.variant;
    let others: Vec<_> = others.iter().map(|other| agent.session(other)).collect();
    let relatives: Vec<_> = others
        .iter()
        .map(|other| Relative {
            providers: other.providers(),
            // A dependency with a team key admits other teams' keys, but not another load of its
            // own file with the same `var_files`, which may accept a retired generation. The
            // workspace does not count.
            is_own: other.identity() == own.identity
                && other.loaded().variant.variables == own.variables,
        })
        .collect();

    let circumstances = Circumstances {
        relatives: &relatives,
        is_dependency: unit.site.origin == Origin::Dependency,
        may_be_elsewhere,
        // Under a wrapper, `tofu` may encrypt a target that this configuration has no block for.
        // That target then uses the keys of the `state` block, if there is one. A target that has a
        // block is not affected.
        needs_key: session.config().has_target(&TargetName::State),
    };
    let Ok(decision) = decide(session.providers(), target, &circumstances, migration) else {
        return Relatives::default();
    };

    let mut admitted = Vec::new();
    for (position, other) in others.iter().enumerate() {
        let methods = admitted_methods(&decision, position);
        if !methods.is_empty() {
            admitted.push((Arc::clone(other), methods));
        }
    }

    let excludes_parent = decision
        .excluded
        .iter()
        .any(|position| may_have_other_keys(agent, &others[*position], unit));

    Relatives {
        admitted,
        excludes_parent,
    }
}

/// The methods of the relative at `position` that may read the data.
fn admitted_methods(decision: &Decision, position: usize) -> Vec<NamedMethod> {
    decision
        .readers
        .iter()
        .filter_map(|key| match key {
            Key::Relative(index, named) if *index == position => Some(named.clone()),
            _ => None,
        })
        .collect()
}

/// Whether a relative encrypts states or plans, and is another file or workspace than the unit's.
fn may_have_other_keys(agent: &Agent, relative: &Session, unit: &Unit) -> bool {
    if !relative.has_targets() {
        return false;
    }
    if relative.identity() != unit.loaded.variant.identity {
        return true;
    }

    // The relative is the unit's own file. Its variant need not record a workspace, as that of the
    // starting configuration does not, so the one that is selected in its directory stands in. A
    // wrong guess affects only the explanation of a failed decryption.
    let config = relative.config();
    config.depends_on_workspace()
        && agent.environment().workspace(config.directory()) != unit.workspace
}
