//! Checks and answers a *call*: a request from a key provider or method of the generated
//! `TF_ENCRYPTION`. Its [`Role`] says from which:
//!
//! - `Write`, `Copy`, `Read` and `Record` are key providers, which [`provide`] answers.
//! - `Decrypt` and `Encrypt` are the commands of an external method. `Encrypt` always fails.
//! - `Probe` and `Export` are key providers that exist only to get the command checked.
//! - `Check` and `Relay` are answered earlier, by `request` and `callback`.
//!
//! [`serve_call`] finds the call's *unit*: the state that `tofu` works on, with its module and
//! configuration. [`serve_run`] then checks and answers the call. If the agent *declines* it, the
//! client uses [`call_directly`] instead. An error refuses the call.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::target::TargetName;
use keyhost_secrets::crypto::random;
use keyhost_secrets::message::{Explain, message};
use keyhost_secrets::secret::Secret;

use super::checks::{check_dependency, check_plaintext, check_waiting};
use super::decrypt::decrypt;
use super::key_check::tofu_command::check_first_call;
use super::provide::provide;
use super::served_config::caller_overrides_variable;
use super::writes::writes;
use crate::error::{Error, Result, UnitError, failure};
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::overridden;
use crate::keys::team::branch;
use crate::opentofu::agent::Agent;
use crate::opentofu::agent::journal::Overridden;
use crate::opentofu::agent::protocol::{Call, HexKey, Payload, Response, Role};
use crate::opentofu::agent::running::Run;
use crate::opentofu::agent::secrets::check_hidden;
use crate::opentofu::state_resolution::caller::Caller;
use crate::opentofu::state_resolution::command_line::CommandLine;
use crate::opentofu::state_resolution::loader::Loaded;
use crate::opentofu::state_resolution::lookup::Lookup;
use crate::opentofu::state_resolution::resolver::Unit;
use crate::paths::{identity, shown};

const READ_ONLY: &str = "keyhost started this command with read-only access to the state";

/// The advice after a configuration has changed. The agent withholds its secrets from files written
/// after it started, and the running command's `TF_ENCRYPTION` cannot be updated.
const RESTART: &str = "exit the shell, or end the command, and start `keyhost exec` again";

pub(super) struct ResolvedCall<'a> {
    pub(super) call: &'a Call,
    pub(super) caller: &'a Caller,
    pub(super) lookup: &'a Lookup,
    pub(super) unit: Unit,
}

pub(super) fn serve_call(
    agent: &Agent,
    loaded: &Loaded,
    caller: &Caller,
    call: &Call,
    stored: Option<StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    let lookup = agent
        .resolver
        .lookup
        .starting_with(&loaded.path, call.lookup);
    let unit = match agent.resolver.resolve(&lookup, caller) {
        // The agent's keys would ignore the caller's own `KEYHOST_VAR_…`.
        Ok(unit) if caller_overrides_variable(agent, &unit.loaded, caller) => {
            return Ok(Response::Declined);
        }
        Ok(unit) => unit,
        // keyhost refuses this unit, with an error that says how to fix the problem.
        Err(error @ Error::Unit(_)) => return Err(error),
        // keyhost runs this `tofu` itself, and must learn of the error. For `rekey`, the cause may
        // be that the configuration which it has checked no longer loads.
        Err(error) if call.expected.is_some() => {
            agent
                .watches
                .check_configuration(&agent.journal, caller, None)?;
            return Err(error);
        }
        // The client tries for itself, and reports the error if it fails too.
        Err(_) => {
            let configs = agent.resolver.configs_for(&lookup, caller);
            let changed = configs
                .iter()
                .find_map(|config| report_change(agent, config));
            return Ok(match changed {
                Some(file) => Response::Outdated(file.into()),
                None => Response::Declined,
            });
        }
    };

    // `rekey` allows only the configuration that it has checked.
    agent
        .watches
        .check_configuration(&agent.journal, caller, Some(&unit.loaded))?;
    // The configuration is served, so `report_change` may warn about its next change.
    agent.outdated.lock().remove(&unit.loaded.variant.identity);

    let session = agent.session(&unit.loaded);
    let run = Arc::new(Run::new(lookup, unit, session));
    // Later calls of a `tofu` that writes go straight to `serve_run` with this run, so that it
    // reads and writes with keys from the same files. One that only reads gets the newest files.
    if writes(&run.unit, &caller.command) {
        agent.running.keep(caller, &run);
    }
    serve_run(agent, &run, caller, call, stored, payload)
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
        respond_to_tofu(agent, &resolved, stored, payload)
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

/// Returns the changed file, if any, that keeps the agent from serving `config`. Warns only once,
/// until that configuration has been served again.
pub(super) fn report_change(agent: &Agent, config: &Path) -> Option<PathBuf> {
    let file = identity(&agent.resolver.loader.changed_file(config)?);
    if agent.outdated.lock().insert(identity(config)) {
        agent.options.callbacks.warn_message(&message!(
            "{} changed after `keyhost exec` started, so keyhost may prompt for each key",
            shown(&file),
            help = "{RESTART}"
        ));
    }
    Some(file)
}

/// Adds the changed `file` to the causes of `error`, and replaces its help, which assumes that
/// `TF_ENCRYPTION` is current. Any other cause recurs after the restart, with its own help.
pub(crate) fn explain_outdated(error: &Error, file: &Path) -> Error {
    let cause = format!("{} changed after `keyhost exec` started", shown(file));
    let message = error.explain().without_help().cause(&cause).help(RESTART);
    Error::Other {
        message,
        blame: error.blame(),
    }
}

/// Handles a call in the keyhost process that `tofu` started, if no server has. This process knows
/// nothing of earlier calls, so it neither repeats their responses nor runs [`check_waiting`].
pub(super) fn call_directly(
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
    respond_to_tofu(agent, &resolved, stored, payload)
}

fn respond_to_tofu(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    stored: Option<StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    let ResolvedCall { call, unit, .. } = resolved;
    agent.warn_about_config(&unit.loaded.config);
    check_call(agent, resolved, stored.as_ref())?;

    // `tofu` encrypts with a target's first method. That is `Role::Encrypt` where it must not
    // write: for a state or plan with read-only access, and for an encrypted remote state.
    match call.role {
        Role::Encrypt if call.exceeds_access() => {
            agent
                .journal
                .record(resolved.caller, |activity| activity.refusals.write = true);
            Err(failure(READ_ONLY))
        }
        Role::Encrypt => Err(failure(message!(
            "a terraform_remote_state reads a state that does not exist yet",
            cause = "tofu would create it, with a key that the state's own module cannot use",
            help = "apply that module first, or correct the data source's `workspace` and `config`"
        ))),
        Role::Decrypt => decrypt_payload(agent, resolved, payload),
        _ => provide(agent, resolved, stored),
    }
}

fn check_call(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    stored: Option<&StoredMetadata>,
) -> Result<()> {
    let ResolvedCall {
        call, caller, unit, ..
    } = resolved;
    let command = &caller.command;

    // `tofu` must not write with a key that a leftover `TF_ENCRYPTION` has put in place of the
    // configured one.
    let precedes_writes = matches!(call.role, Role::Write { .. } | Role::Export | Role::Probe);
    let may_write = |reading: &CommandLine| writes(unit, reading) || reading.creates_workspace();
    if precedes_writes && command.readings().iter().any(may_write) {
        let session = agent.session(&unit.loaded);
        overridden::check(session.providers())?;
        branch::check_plaintext(session.providers(), unit.site.source())?;
    }

    // A probe does no harm if the module encrypts its state without `TF_ENCRYPTION`.
    let is_harmless_probe = matches!(call.role, Role::Probe) && encrypts_own_state(agent, unit);
    if !is_harmless_probe {
        check_plaintext(agent, unit, caller, call)?;
    }
    check_dependency(agent, unit)?;

    // `tofu` asks for the key to write with when it starts, before it has changed anything.
    if call.is_first(stored) {
        check_first_call(agent, unit, caller, call)?;
        agent.journal.record_start(caller);
        if writes(unit, command) {
            let written = Some(unit.clone());
            agent
                .journal
                .record(caller, |activity| activity.written = written);
        }
    } else if matches!(call.role, Role::Probe | Role::Read { .. })
        && let Some(theirs) = &caller.environment
    {
        // A `tofu` that encrypts nothing makes no such first call. It still needs this part of that
        // check: it must not use a default in place of a `TF_VAR_…` that `exec` hides as a secret.
        check_hidden(agent, &unit.site.working, command, theirs)?;
    }
    Ok(())
}

/// Whether the module's own `encryption` block encrypts the state. A `state` target in
/// `TF_ENCRYPTION`, which is generated from the root configuration, replaces the block's.
fn encrypts_own_state(agent: &Agent, unit: &Unit) -> bool {
    let outline = Outline::read(&unit.site.working, &Inputs::default());
    outline.state_provider.is_some() && !agent.root().config().has_target(&TargetName::State)
}

/// Replaces the ciphertext in `payload` with its plaintext.
fn decrypt_payload(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    payload: &mut Payload,
) -> Result<Response> {
    let ResolvedCall { call, caller, .. } = resolved;
    agent.watches.keep_ciphertext(caller, payload);
    let plaintext = decrypt(agent, resolved, payload)?;
    // `rekey` has the agent withhold a state that has gained fields since it was checked.
    agent
        .watches
        .check_state(&agent.journal, caller, &plaintext)?;
    *payload = plaintext.into_bytes();

    if call.target == TargetName::State {
        let size = Some(payload.len() as u64);
        agent
            .journal
            .record(caller, |activity| activity.state_size = size);
    }
    Ok(Response::Plaintext)
}
