//! The [key check](super) for `rekey`.
//!
//! A rekey adds no data to a state, so it is always allowed if the state has the key already.
//! Otherwise it can give the state the wrong key in three ways:
//!
//! - keyhost's variables differ from those of the user's [usual apply](super::usual_apply).
//! - One value reaches states that need different ones. `rekey --var env=prod` gives production's key
//!   to every workspace that it covers.
//! - The passphrase looks like a mistake, or does not match `keyhost.check`.

use keyhost_keys::error::Result;

use super::doubts::{Doubts, Rewrite};
use super::proof::{self, Proof};
use super::usual_apply::{UsualApply, environment_in};
use super::verdict::{Action, judge_without_plan};
use crate::rules::write::{New, RekeyMode, RekeyedState, Write};

pub(crate) fn check_key(write: &Write<'_>, state: &RekeyedState<'_>) -> Result<()> {
    let (action, proof) = match write.new {
        New::Key(_) => (Action::Rewrites, proof::of_old_data(write)?),
        // `tofu` makes the new key itself, with its own inputs, so the state cannot excuse others.
        New::Exported => (Action::Writes, Proof::for_write(write.providers, &[])),
        // The state does not get the configured key at all.
        New::OtherMethod | New::Plaintext => return Ok(()),
    };
    judge_without_plan(&doubts(write, state)?, action, proof)
}

fn doubts(write: &Write<'_>, state: &RekeyedState<'_>) -> Result<Doubts> {
    let RekeyedState { module, unit, .. } = *state;
    let environment = environment_in(module);
    let comparison = module
        .runner
        .agent()
        .comparison(write.providers, &environment);
    let apply = UsualApply::new(comparison, &unit.site.working);

    let mut doubts = Doubts::new(write.providers, unit.site.source());
    // A `tofu` that writes the state has the inputs compared when it requests its key.
    if state.mode != RekeyMode::ThroughTofu {
        doubts.add_inputs(&apply.comparison, apply.tofu(), &apply.addresses);
    }

    let rewrite = Rewrite {
        variables: &apply.selecting_variables(module, &unit.workspace),
        coverage: module.coverage,
        workspace: Some(&unit.workspace),
    };
    doubts.add_rewrite(&apply.comparison, apply.tofu(), &apply.addresses, &rewrite);

    if !write.keeps_secrets() {
        // With `--old-passphrase`, the user is replacing `keyhost.check`.
        let uses_check = module.runner.agent().options.old_secrets.is_none();
        doubts.add_passphrases(write.providers, &apply.addresses, uses_check)?;
    }
    Ok(doubts)
}
