//! The [key check](super) for a `tofu` command.
//!
//! keyhost evaluates a key provider's block with its own variables and environment. If `tofu` would
//! select another key from the same block, as after `-var env=prod`, keyhost must refuse.
//!
//! [`check_key`] collects the [`Doubts`], which are the reasons why the key may be wrong.
//! [`judge`] weighs them against what the state and the saved plan show ([`proof`]).

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::error::Result;
use keyhost_secrets::message::{Explain, message};

use super::doubts::{DoubtKind, Doubts};
use super::proof::{self, Proof};
use super::verdict::{Action, judge};
use crate::agent::difference::{Comparison, Tofu};
use crate::agent::protocol::Role;
use crate::agent::run::Starter;
use crate::agent::secrets::check_hidden;
use crate::agent::selection_log::log_selection;
use crate::rules::{KeyRequest, branches, confirmation, plan_location, refuse};
use crate::state_resolution::effects::{Effects, StateWrite};
use crate::state_resolution::environment::Environment;
use crate::state_resolution::unreadable::Unreadable;

/// `exec` hides secret `TF_VAR_…` values, and `tofu` must not use the module's default in place of
/// one. That holds even if it encrypts nothing, and so calls only a probe or a fallback.
pub(crate) fn check_hidden_values(request: &KeyRequest<'_>) -> Result<()> {
    let run = request.run;
    match &run.caller.environment {
        Some(theirs) => check_hidden(
            request.agent,
            &run.unit.site.working,
            &run.caller.command,
            theirs,
        ),
        None => Ok(()),
    }
}

/// Refuses the command if `tofu` may select other keys, or the checkout lacks a removal.
pub(crate) fn check_key(request: &KeyRequest<'_>) -> Result<()> {
    let KeyRequest { agent, run, .. } = *request;
    // Without an environment, there is no `tofu` to compare with.
    let Some(theirs) = &run.caller.environment else {
        return Ok(());
    };

    let addresses = &encrypting_providers(request);
    log_selection(agent, &run.unit, run.providers(), addresses);
    let is_export = matches!(request.call.role, Role::Export);
    let Some(action) = action(&run.effects, run.starter, is_export) else {
        return Ok(());
    };

    // The plan's metadata says which location and key it is for.
    if let ["apply", .., plan] = run.caller.command.words()[..]
        && let Some(plan) = Unreadable::at(run.unit.site.working.join(plan))
    {
        return refuse(message!("{plan}"));
    }
    weigh_doubts(request, theirs, addresses, action)
}

/// `tofu` requests a key for each kind of data, and one check covers them all.
fn encrypting_providers(request: &KeyRequest<'_>) -> Vec<Address> {
    let run = request.run;
    let providers = run.providers();
    let own = request.block_provider().cloned();
    let state = own.or_else(|| providers.writer_of(&TargetName::State));
    let plan = providers
        .writer_of(&TargetName::Plan)
        .filter(|_| run.effects.saves_plan);

    let mut addresses: Vec<_> = state.into_iter().chain(plan).collect();
    addresses.dedup();
    addresses
}

/// `None` if the command needs no check. In an *export*, for `--migrate-to opentofu`, `tofu` makes the
/// new key itself from copies of the blocks, so the state cannot excuse other inputs.
fn action(effects: &Effects, starter: Starter, is_export: bool) -> Option<Action> {
    match starter {
        Starter::User if effects.stores_data() => Some(Action::Writes),
        Starter::User => effects.may_create.then_some(Action::CreatesIfMissing),
        // `rekey` pushes only to save or restore a spare copy.
        Starter::Keyhost if matches!(effects.state, None | Some(StateWrite::Push)) => None,
        Starter::Keyhost if is_export => Some(Action::Writes),
        Starter::Keyhost => Some(Action::Rewrites),
    }
}

fn weigh_doubts(
    request: &KeyRequest<'_>,
    theirs: &Environment,
    addresses: &[Address],
    action: Action,
) -> Result<()> {
    let KeyRequest { agent, run, .. } = *request;
    let providers = run.providers();
    let unit = &run.unit;
    let line = &run.caller.command;
    let module = unit.site.source();

    let comparison = Comparison {
        location: Some(run.effects.backend.describe(&unit.workspace, theirs)),
        ..agent.comparison(providers, theirs)
    };
    // keyhost's own command line has none of the user's options. What matters then is that the
    // user's usual `tofu apply` selects the same key.
    let apply = comparison.usual_command("apply");
    let tofu = match run.starter {
        Starter::User => Tofu::typed(&unit.site.working, line),
        Starter::Keyhost => Tofu::usual(&unit.site.working, &apply),
    };
    let plan = || proof::of_plan(providers, tofu, addresses);

    let mut doubts = Doubts::new(providers, module);
    let has_right_config = doubts.is_empty();

    // Rule 1 refuses this for a write, but not for a state that may be missing.
    if action == Action::CreatesIfMissing
        && let Err(error) = providers.check_overridden_method()
    {
        doubts.add(DoubtKind::Contradiction, error.explain());
    }
    // The plan was saved with other `var_files`. If its key depends on them and still decrypts
    // it, the files were only renamed.
    if let Some(message) = plan_location::mismatch(run)
        && plan().proof != Proof::Confirms
    {
        doubts.add(DoubtKind::Contradiction, message);
    }
    doubts.add_inputs(&comparison, tofu, addresses);
    if matches!(request.call.role, Role::Export) {
        doubts.add_export(&comparison, addresses);
    }
    // `rekey` has checked the branches and the passphrases already.
    if run.starter == Starter::User {
        let is_confirmed = confirmation::is_confirmed(request, addresses);
        if let Some(outdated) = branches::outdated_checkout(request, addresses, is_confirmed) {
            doubts.add_outdated(outdated);
        }
        doubts
            .add_passphrases(providers, addresses, !is_confirmed)
            .inspect_err(|_| agent.suggest_workspace(unit, line))?;
    }

    // A plan with a key of its own shows the variables, but not whether the right configuration
    // selects the state's key, or whether the state has its passphrase.
    let can_plan_confirm = || {
        let state = providers.writer_of(&TargetName::State);
        let is_odd = |address| !matches!(providers.odd_passphrase(address), Ok(None));
        state == providers.writer_of(&TargetName::Plan)
            || (has_right_config && !state.as_ref().is_some_and(is_odd))
    };

    judge(
        &doubts,
        action,
        || {
            if can_plan_confirm() {
                plan()
            } else {
                Proof::Absent.into()
            }
        },
        || proof::of_state(request),
    )
}

#[cfg(test)]
mod tests {
    use super::Action::{CreatesIfMissing, Rewrites, Writes};
    use super::Starter::{Keyhost, User};
    use super::action;
    use crate::state_resolution::effects::tests::effects;

    #[test]
    fn a_key_is_checked_for_whatever_may_encrypt_new_data() {
        for (kind, line, starter, is_export, expected) in [
            ("s3", "apply", User, false, Some(Writes)),
            ("s3", "plan -out=saved", User, false, Some(Writes)),
            ("s3", "state push -", User, false, Some(Writes)),
            ("s3", "plan", User, false, None),
            ("gcs", "output", User, false, Some(CreatesIfMissing)),
            ("gcs", "state list", Keyhost, false, None),
            ("s3", "state push -", Keyhost, true, None),
            ("s3", "state rm a.b", Keyhost, false, Some(Rewrites)),
            ("s3", "state rm a.b", Keyhost, true, Some(Writes)),
        ] {
            let action = action(&effects(kind, line), starter, is_export);
            assert!(action == expected, "{kind}: {line}, by {starter:?}");
        }
    }
}
