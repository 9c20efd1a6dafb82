//! Finds the other configurations whose keys may read a module's data.

use std::sync::Arc;

use keyhost_config::target::{NamedMethod, TargetName};

use super::Agent;
use super::session::Session;
use crate::keys::decision::{Circumstances, Key, Relative, decide};
use crate::keys::migration::Migration;
use crate::opentofu::state_resolution::loader::Loaded;
use crate::opentofu::state_resolution::lookup::Origin;
use crate::opentofu::state_resolution::resolver::Unit;

/// The part of a decision that concerns other configurations.
#[derive(Default)]
pub(crate) struct Relatives {
    /// Each configuration with those of its methods that may read the data.
    pub(crate) admitted: Vec<(Arc<Session>, Vec<NamedMethod>)>,
    /// Whether `--migrate-from parent` would admit the keys of another file or workspace.
    pub(crate) excludes_parent: bool,
}

/// Decides which of the configurations `others` may read a target of `unit`. None may if the
/// unit's own target is invalid.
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
            is_own: other.identity() == own.identity
                && other.loaded().variant.variables == own.variables,
        })
        .collect();

    let circumstances = Circumstances {
        relatives: &relatives,
        is_dependency: unit.site.origin == Origin::Dependency,
        may_be_elsewhere,
        needs_key: session.config().has_target(&TargetName::State),
    };
    let Ok(decision) = decide(session.providers(), target, &circumstances, migration) else {
        return Relatives::default();
    };

    let mut admitted = Vec::new();
    for (position, other) in others.iter().enumerate() {
        let methods: Vec<_> = decision
            .readers
            .iter()
            .filter_map(|key| match key {
                Key::Relative(index, named) if *index == position => Some(named.clone()),
                _ => None,
            })
            .collect();
        if !methods.is_empty() {
            admitted.push((Arc::clone(other), methods));
        }
    }

    let is_other_workspace = |other: &Session| {
        other.config().depends_on_workspace()
            && agent.environment().workspace(other.config().directory()) != unit.workspace
    };
    let excludes_parent = decision
        .excluded
        .iter()
        .map(|position| &others[*position])
        .any(|other| {
            other.has_targets() && (other.identity() != own.identity || is_other_workspace(other))
        });

    Relatives {
        admitted,
        excludes_parent,
    }
}
