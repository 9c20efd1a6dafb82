//! Takes the [four steps](super) for a *call*: a request from a key provider or method of the generated
//! `TF_ENCRYPTION`. Its [`Role`] says from which:
//!
//! - `Write`, `Copy`, `Read` and `Record` are key providers, which get keys.
//! - `Decrypt` and `Encrypt` are the commands of an external method. `Encrypt` always fails.
//! - `Probe` and `Export` are key providers that exist only to get the command checked.
//! - `Check` and `Relay` are answered earlier, by `request` and `callback`.
//!
//! [`serve_call`] finds the call's *unit*: the state that `tofu` works on, with its module and
//! configuration. [`serve_run`] then checks and answers the call. If the agent *declines* it, the
//! client uses [`call_directly`] instead. An error refuses the call.

use keyhost_keys::agent::protocol::{HexKey, Payload, Response};
use keyhost_keys::error::{Result, UnitError, failure};
use keyhost_keys::key_provider::metadata::StoredMetadata;
use keyhost_secrets::crypto::random;
use keyhost_secrets::message::Explain;
use keyhost_secrets::secret::Secret;

use super::check;
use super::resolve::{self, Resolution, ResolvedCall};
use crate::agent::Agent;
use crate::agent::journal::Overridden;
use crate::agent::protocol::{Call, Role};
use crate::agent::running::Run;
use crate::rules::branches::check_waiting;
use crate::state_resolution::caller::Caller;
use crate::state_resolution::loader::Loaded;

pub(super) fn serve_call(
    agent: &Agent,
    loaded: &Loaded,
    caller: &Caller,
    call: &Call,
    stored: Option<StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    match resolve::run(agent, loaded, caller, call)? {
        Resolution::Run(run) => serve_run(agent, &run, caller, call, stored, payload),
        Resolution::Declined(response) => Ok(response),
    }
}

pub(super) fn serve_run(
    agent: &Agent,
    run: &Run,
    caller: &Caller,
    call: &Call,
    stored: Option<StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    let resolved = ResolvedCall {
        call,
        caller,
        lookup: &run.lookup,
        unit: run.unit.clone(),
    };
    // A repeated request for the state's key gets the same response, even if files have changed.
    let response = run.respond_once(call, stored, |stored| {
        // Refuses a state that was rekeyed after the run began, while `tofu` waited for its lock.
        check_waiting(agent, &run.unit, caller, call, stored.as_ref())?;
        check::call(agent, &resolved, stored.as_ref())?.respond(payload)
    });

    if let Err(error) = &response {
        agent.journal.record(caller, |activity| {
            activity.source = Some(resolved.unit.site.source().to_owned());
            if call.is_rekey {
                let message = || error.explain().or_help(error.help());
                activity.refusals.rekey.get_or_insert_with(message);
            }
        });
    }
    response
}

/// Refuses a `tofu` that keyhost runs itself, if a wrapper such as a version manager's shim has
/// changed an [expected](Call::expected) setting, like its directory or workspace.
pub(super) fn check_expected(agent: &Agent, call: &Call, caller: &Caller) -> Result<()> {
    if let Some(expected) = &call.expected
        && let Some(setting) = expected.difference(caller)
    {
        let key = ((&expected.directory).into(), expected.workspace.clone());
        let mut activity = agent.journal.activity.lock();
        activity.entry(key).or_default().refusals.overridden = Some(Overridden {
            setting,
            data_directory: caller.data_directory(),
        });
        return Err(failure(format!("a wrapper of tofu overrides {setting}")));
    }
    Ok(())
}

/// The response to [`Role::Check`]. `tofu` requires a key from every provider.
pub(super) fn unused_key() -> Result<Response> {
    Ok(Response::KeyPair {
        encryption: HexKey::new(&Secret::new(random::bytes(32).map_err(failure)?)),
        decryption: None,
        metadata: StoredMetadata::new(),
    })
}

/// Handles a call in the keyhost process that `tofu` started, if no server has. This process knows
/// nothing of earlier calls, so it neither repeats their responses nor runs [`check_waiting`].
pub(crate) fn call_directly(
    agent: &Agent,
    call: &Call,
    stored: Option<StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    // `exec` may have taken a setting from a `TF_ENCRYPTION` that it inherited. Only its agent has
    // that value, so this process could write with another key.
    let enclosing_exec = agent.resolver.loader.enclosing.as_ref();
    let lacks_setting = enclosing_exec.is_some_and(|exec| exec.is_overridden);
    if lacks_setting && matches!(call.role, Role::Write { .. }) {
        return Err(UnitError::LostEncryption.into());
    }

    let caller = Caller::started_by_tofu(agent.environment()).with_environment(agent.environment());
    let resolved = ResolvedCall {
        call,
        caller: &caller,
        lookup: &agent.resolver.lookup,
        unit: agent.resolve(&caller)?,
    };
    check::call(agent, &resolved, stored.as_ref())?.respond(payload)
}
