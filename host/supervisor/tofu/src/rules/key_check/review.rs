//! Predicts the [key check](super) for `status`, which writes nothing.

use keyhost_keys::key_provider::KeyProviders;
use keyhost_secrets::message::Explain;

use super::doubts::Doubts;
use super::proof::Proof;
use super::usual_apply::{UsualApply, environment_in};
use super::verdict::{Action, judge_without_plan};
use crate::runner::module::Module;

/// Warns if keyhost would refuse the user's own `tofu apply` in this module. `proof` is what the
/// workspace's state shows about the key.
///
/// Returns a variable through which a rekey could give the state another environment's key, so that
/// `status` can qualify its advice to rekey.
pub(crate) fn review_inputs(
    module: &Module<'_>,
    providers: &KeyProviders<'_>,
    workspace: &str,
    proof: Proof,
) -> Option<String> {
    let agent = module.runner.agent();
    let site = &module.location.site;
    let environment = environment_in(module);
    let apply = UsualApply::new(agent.comparison(providers, &environment), &site.working);

    let mut doubts = Doubts::new(providers, site.source());
    doubts.add_inputs(&apply.comparison, apply.tofu(), &apply.addresses);
    // Before the first write, nothing can settle an unknown, and there is no state to report on.
    let has_state = proof != Proof::Absent;
    if (has_state || doubts.is_contradicted())
        && let Err(refusal) = judge_without_plan(&doubts, Action::Writes, proof)
    {
        agent.warn(&refusal.explain());
    }

    // If the state lacks the configured key or readers, any selecting variable may be the reason.
    // Otherwise only one of an opaque block is in doubt, because keyhost cannot see its effect.
    let changes_key = has_state && !proof.fits_key();
    let opaque = apply
        .comparison
        .opaque_variables(apply.tofu(), &apply.addresses);
    apply
        .selecting_variables(module, workspace)
        .into_iter()
        .find(|name| changes_key || opaque.contains_key(name))
        .map(str::to_owned)
}
