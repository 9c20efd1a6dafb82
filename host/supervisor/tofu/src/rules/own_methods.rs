//! Applies [rule 1](keyhost_keys::decision): a module reads and writes only with the methods that its
//! nearest `keyhost.hcl` names.
//!
//! Each check here covers one way around those methods. [`plaintext`](super::plaintext) and
//! [`committed_blocks`](super::committed_blocks) cover two more.

use keyhost_config::target::TargetName;
use keyhost_keys::error::{Result, UnitError};

use super::KeyRequest;
use super::write::{Destination, Write};
use crate::state_resolution::lookup::Origin;

/// Refuses a write if a leftover `TF_ENCRYPTION` has put another key in place of the configured one,
/// or if the configuration has a method only for plans.
pub(super) fn check_override(write: &Write<'_>) -> Result<()> {
    let providers = write.providers;
    // `keyhost state` can encrypt a plan without any method for states.
    if !matches!(write.destination, Destination::File(_)) {
        providers.usual_decision(&TargetName::State)?;
    }
    providers.check_overridden_method()
}

/// Refuses a Terragrunt dependency that keyhost cannot identify, unless the repository has only one
/// configuration that encrypts. Otherwise anyone with another one's key could forge its outputs.
pub(super) fn check_dependency(request: &KeyRequest<'_>) -> Result<()> {
    let unit = &request.run.unit;
    if unit.site.origin != Origin::Dependency {
        return Ok(());
    }

    let resolver = &request.agent.resolver;
    let all = [resolver.visible_configs(), resolver.hidden_configs()].concat();
    let has_other = all
        .iter()
        .any(|other| other.has_targets() && other.variant.identity != unit.loaded.variant.identity);
    let may_have_missed = resolver.lookup.searches_for_configs && resolver.lookup.tree().is_cut_off;
    if has_other || may_have_missed {
        return Err(UnitError::UnknownDependency.into());
    }
    Ok(())
}

/// Refuses to store data in a backend that gets plaintext beside the encrypted state, as `cloud`
/// and `remote` do. Reading works, so that the state can be moved elsewhere.
pub(super) fn check_backend(request: &KeyRequest<'_>) -> Result<()> {
    let run = request.run;
    let backend = run.unit.site.backend_after_command();
    let encrypts_state = request.call.target == TargetName::State
        && run.effects.state.is_some()
        && !request.is_from_other_program();
    if encrypts_state && backend.receives_plaintext() {
        let kind = backend.kind.clone();
        return Err(UnitError::PlaintextBackend { kind }.into());
    }
    Ok(())
}
