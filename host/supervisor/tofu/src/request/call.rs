//! Takes the [four steps](super) for a *call*: a request from a key provider or method of the generated
//! `TF_ENCRYPTION`. Its [`Role`] says from which:
//!
//! - `Write`, `Copy`, `Read` and `Record` are key providers, which get keys.
//! - `Decrypt` and `Encrypt` are the commands of an external method. `Encrypt` always fails.
//! - `Probe` and `Export` are key providers that exist only to get the command checked.
//! - `Check` and `Relay` are answered earlier, by `request` and `callback`.
//!
//! [`serve_call`] finds the call's [`Run`], and [`serve_run`] checks and answers the call. If the
//! agent *declines* it, the client uses [`call_directly`] instead. An error refuses the call.

use keyhost_keys::agent::protocol::{Payload, Response};
use keyhost_keys::error::{Result, UnitError, failure};
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::message::Explain;

use super::provide;
use super::resolve::{self, Resolution};
use crate::agent::journal::Overridden;
use crate::agent::protocol::{Call, Role};
use crate::agent::run::Run;
use crate::agent::running::ServedRun;
use crate::agent::{Agent, warn_about_config};
use crate::rules::write::Write;
use crate::rules::{KeyRequest, admit};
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
    served: &ServedRun,
    caller: &Caller,
    call: &Call,
    stored: Option<StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    // Only one of a command's calls describes the caller fully, and it need not arrive first.
    let run = &Run {
        caller: caller.clone(),
        ..served.run.clone()
    };
    // A repeated request for the state's key gets the same response, even if files have changed.
    let response = served.respond_once(call, stored, |stored| {
        respond(agent, run, call, stored.as_ref(), payload)
    });

    if let Err(error) = &response {
        agent.journal.record(caller, |activity| {
            activity.source = Some(run.unit.site.source().to_owned());
            if call.is_rekey {
                let message = || error.explain().or_help(error.help());
                activity.refusals.rekey.get_or_insert_with(message);
            }
        });
    }
    response
}

/// Steps 3 and 4.
fn respond(
    agent: &Agent,
    run: &Run,
    call: &Call,
    stored: Option<&StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    warn_about_config(agent, run.session.config());
    agent.journal.record_metadata(&run.caller, call, stored);

    let request = &KeyRequest::new(agent, run, call, stored);
    let permit = admit(&Write::of_tofu(request))?;
    if call.is_first(stored) {
        agent.journal.record_start(run);
    }
    provide::respond(request, &permit, payload)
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

/// Handles a call in the keyhost process that `tofu` started, if no server has. This process knows
/// nothing of earlier calls, so it cannot repeat their responses.
pub(crate) fn call_directly(
    agent: &Agent,
    caller: Caller,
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

    let unit = agent.resolve(&caller)?;
    let run = Run::new(agent, agent.resolver.lookup.clone(), unit, caller, call);
    respond(agent, &run, call, stored.as_ref(), payload)
}
