//! The path of a request through the agent: whether the agent serves it, which checks it has to
//! pass, and what responds to it.
//!
//! There are two kinds of request:
//!
//! - A *call* ([`Operation::Tofu`]) comes from a key provider or method of the generated
//!   `TF_ENCRYPTION`, and its [`Role`] says from which. [`serve_call`] finds the call's *unit*: the
//!   state that `tofu` works on, with its module and configuration. [`respond_to_tofu`] then checks
//!   the call, and provides a key or decrypts.
//! - Any other operation comes from a keyhost process that the user's setup started, such as an
//!   inner command, a credentials helper or a module's own `encryption` block. See [`perform`].
//!
//! The agent can also *decline* a request. That is not an error: the client then loads the
//! configuration itself, without the agent's variables and keys. For a call, it uses
//! [`call_directly`].
//!
//! The *journal* records what each `tofu` requested and what failed. The command that started
//! `tofu` reads it afterwards, instead of relying on `tofu`'s output.

use std::path::{Path, PathBuf};
use std::slice;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::crypto::random;
use keyhost_secrets::message::{Explain, message};
use keyhost_secrets::secret::Secret;
use zeroize::Zeroizing;

use super::checks::{check_dependency, check_plaintext, check_waiting};
use super::decrypt::decrypt;
use super::key_check::tofu_command::{check_first_call, check_inputs};
use super::plan_location;
use super::provide::provide;
use super::served_config::{has_own_variable, served_config};
use super::writes::writes;
use crate::error::{Error, Result, UnitError, failure, plain_failure};
use crate::keys::credentials::action::CredentialsAction;
use crate::keys::credentials::{Credentials, helper_address};
use crate::keys::key_provider::checks::round_trip::Recovery;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::{overridden, storage};
use crate::mutex::lock;
use crate::opentofu::agent::journal::{Overridden, RequestError};
use crate::opentofu::agent::protocol::{
    AgentRequest, Call, HexKey, Operation, Payload, Response, Role,
};
use crate::opentofu::agent::running::Run;
use crate::opentofu::agent::secrets::check_hidden;
use crate::opentofu::agent::{Agent, Client, Session};
use crate::opentofu::state_resolution::caller::Caller;
use crate::opentofu::state_resolution::command_line::CommandLine;
use crate::opentofu::state_resolution::loader::Loaded;
use crate::opentofu::state_resolution::lookup::Lookup;
use crate::opentofu::state_resolution::resolver::Unit;
use crate::paths::{identity, shown};

/// The error for a call that [exceeds its access](Call::exceeds_access).
const READ_ONLY: &str = "keyhost started this command with read-only access to the state";

/// The agent withholds its secrets from files written after it started, and the running command's
/// `TF_ENCRYPTION` cannot be updated.
const RESTART: &str = "exit the shell, or end the command, and start `keyhost exec` again";

/// A call from `tofu`, and the unit that it concerns.
pub(super) struct ResolvedCall<'a> {
    pub(super) call: &'a Call,
    pub(super) caller: &'a Caller,
    pub(super) lookup: &'a Lookup,
    pub(super) unit: Unit,
}

/// Responds to a request, and keeps the errors of `tofu`'s calls for the end of the command.
///
/// If the response is [`Response::Plaintext`], the ciphertext in `payload` has been replaced with
/// the plaintext.
pub(super) fn handle(
    agent: &Agent,
    request: AgentRequest,
    payload: &mut Payload,
) -> Result<Response> {
    // A write with read-only access is not an error to report. Some backends try to create a
    // missing state when they open it, and `respond_to_tofu` records that separately.
    let caller = match &request.operation {
        Operation::Tofu(call, _) if !call.exceeds_access() => request.caller.clone(),
        _ => return respond(agent, request, payload),
    };

    respond(agent, request, payload).map_err(|error| {
        let message = error.explain().or_help(error.help());
        agent.journal.record(&caller, |activity| {
            activity.was_refused |= matches!(error, Error::Unit(_));
            // `tofu show` tries one file as a plan, and then as a state. Keep only the last error.
            if caller.command.words().first() == Some(&"show") {
                activity.errors.clear();
            }
            activity.errors.insert(RequestError {
                message: message.clone(),
                may_suggest_team_command: error.may_suggest_team_command(),
            });
        });

        // `exec` prints the whole message after `tofu` ends, so `tofu` gets only its summary. But a
        // tool that reads the output of `-json` needs the advice there.
        if agent.options.defers_errors && !caller.command.has("json") {
            failure(format!(
                "see keyhost's message below: {}",
                message.summary()
            ))
        } else {
            error
        }
    })
}

fn respond(agent: &Agent, request: AgentRequest, payload: &mut Payload) -> Result<Response> {
    if let Operation::Warning(text) = &request.operation {
        agent.warn_once(text);
        return Ok(Response::Text(Zeroizing::default()));
    }
    if let Operation::Tofu(call, _) = &request.operation
        && let Some(response) = check_expected(agent, call, &request.caller)?
    {
        return Ok(response);
    }

    // A `tofu` that writes keeps the configuration of its first call, even if the files change.
    if let Operation::Tofu(call, stored) = &request.operation
        && let Some(run) = agent.running.of(&request.caller)
    {
        return serve_run(agent, &run, &request.caller, call, stored.clone(), payload);
    }

    let loaded = served_config(agent, &request);
    // `exec` uses `was_used` to notice a command that bypassed keyhost. A client that only finds
    // the agent present has not requested a key or token yet.
    let only_finds_agent =
        matches!(loaded, Ok(Some(_))) && matches!(request.operation, Operation::Presence);
    if !only_finds_agent {
        agent.was_used.store(true, Ordering::Relaxed);
    }
    let Some(loaded) = loaded? else {
        report_change(agent, &request.config);
        return Ok(Response::Declined);
    };

    perform(agent, loaded, request, payload)
}

/// Performs a request for a configuration that the agent serves.
fn perform(
    agent: &Agent,
    loaded: Arc<Loaded>,
    request: AgentRequest,
    payload: &mut Payload,
) -> Result<Response> {
    let session = agent.session(&loaded);
    let caller = &request.caller;
    let providers = session.providers();
    let parse = |address: String| address.parse::<Address>().map_err(plain_failure);

    match request.operation {
        Operation::Presence | Operation::Warning(_) => Ok(Response::Text(Zeroizing::default())),
        Operation::Tofu(call, stored) => serve_call(agent, &loaded, caller, &call, stored, payload),
        Operation::Credentials { helper, action } => {
            credentials(agent, &session, caller, helper.as_deref(), &action)
        }
        Operation::SkippedRecipients(address) => {
            let reasons = providers.skipped_recipients(&parse(address)?)?;
            Ok(Response::Text(reasons.join("\n").into()))
        }
        Operation::SharedKey(address, _) => {
            shared_key(agent, &session, loaded, caller, &parse(address)?)
        }
        Operation::NewKey(address) => new_key(agent, &session, &parse(address)?),
        // This provider serves only as a member of a team key. A caller could send the member's
        // metadata from the key file, and the returned key would reveal the team's secret.
        Operation::StoredKey(address, _) | Operation::LastingKey(address, _)
            if providers.is_only_member(&parse(address.clone())?) =>
        {
            Ok(Response::Declined)
        }
        Operation::StoredKey(address, stored) => {
            let (key, metadata) = providers
                .shared_decryption_key(&parse(address)?, &stored)?
                .with_used_metadata(stored);
            Ok(Response::Key(HexKey::new(&key), metadata))
        }
        Operation::LastingKey(address, stored) => {
            let (key, metadata) = providers
                .lasting_key(&parse(address)?, &stored)?
                .with_used_metadata(stored);
            Ok(Response::Key(HexKey::new(&key), metadata))
        }
    }
}

/// Finds the unit that a call from `tofu` concerns, and responds unless the agent declines it.
fn serve_call(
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
        Ok(unit) if !has_own_variable(agent, &unit.loaded, caller) => unit,
        Ok(_) => return Ok(Response::Declined),
        // keyhost refuses this unit, with an error that says how to fix the problem.
        Err(error @ Error::Unit(_)) => return Err(error),
        // keyhost runs this `tofu` itself, and needs the agent to see all of its requests. If
        // `rekey` has checked a configuration that no longer loads, it must learn of that change.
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
    lock(&agent.outdated).remove(&unit.loaded.variant.identity);

    let session = agent.session(&unit.loaded);
    let run = Arc::new(Run::new(lookup, unit, session, caller));
    // A command that only reads is better served by the newest files.
    if writes(&run.unit, &caller.command) {
        agent.running.keep(caller, &run);
    }
    serve_run(agent, &run, caller, call, stored, payload)
}

/// Responds to a call with the unit and keys of `run`, and records a failure in the journal.
fn serve_run(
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
    let response = run.respond_once(call, stored, |stored| {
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

/// The key for everything that `tofu` writes, for a module's own `encryption` block.
fn shared_key(
    agent: &Agent,
    session: &Session,
    loaded: Arc<Loaded>,
    caller: &Caller,
    address: &Address,
) -> Result<Response> {
    // Such a block sends `tofu`'s environment only with its first request for the state. For a
    // caller other than `tofu`, `served_config` has compared the inputs.
    if caller.is_tofu && caller.environment.is_some() {
        let site = agent.resolver.site(&agent.resolver.lookup, caller)?;
        let unit = Unit {
            workspace: site.workspace(caller).to_owned(),
            site,
            loaded,
        };
        check_inputs(agent, &unit, caller, slice::from_ref(address), None)?;
    }

    let mut output = agent.encryption_key(session, address)?;
    if caller.command.has("out") {
        let lookup = &agent.resolver.lookup;
        let site = agent.resolver.site(lookup, caller)?;
        plan_location::record(session.providers(), lookup, &site, &mut output.metadata);
    }
    Ok(Response::Key(
        HexKey::new(&output.keys.encryption_key),
        output.metadata,
    ))
}

/// A new key for a single file.
fn new_key(agent: &Agent, session: &Session, address: &Address) -> Result<Response> {
    agent.check_given_secrets(session, address)?;

    let providers = session.providers();
    let (output, recovery) = providers.confirmed(address, |address| providers.generate(address))?;
    // Decline if the key is encrypt-only. The caller then generates a key itself,
    // decides whether to accept it, and warns about it.
    if !matches!(recovery, Recovery::Verified) {
        return Ok(Response::Declined);
    }

    Ok(Response::Key(
        HexKey::new(&output.keys.encryption_key),
        output.metadata,
    ))
}

/// Refuses a `tofu` that keyhost runs itself, if a wrapper such as a version manager's shim has
/// changed an [expected](Call::expected) setting, like its directory or workspace. Returns a
/// response only for [`Role::Check`], whose sole purpose is this comparison.
fn check_expected(agent: &Agent, call: &Call, caller: &Caller) -> Result<Option<Response>> {
    if let Some(expected) = &call.expected
        && let Some(setting) = expected.difference(caller)
    {
        let key = ((&expected.directory).into(), expected.workspace.clone());
        let mut activity = lock(&agent.journal.activity);
        activity.entry(key).or_default().refusals.overridden = Some(Overridden {
            setting,
            data_directory: caller.data_directory(),
        });
        return Err(failure(format!("a wrapper of tofu overrides {setting}")));
    }

    if !matches!(call.role, Role::Check) {
        return Ok(None);
    }
    // `tofu` requires a key from every provider, but never uses this one.
    Ok(Some(Response::KeyPair {
        encryption: HexKey::new(&Secret::new(random::bytes(32).map_err(failure)?)),
        decryption: None,
        metadata: StoredMetadata::new(),
    }))
}

/// Returns the changed file that keeps the agent from serving a configuration, if there is one,
/// and warns about it. The warning is not repeated until the configuration has been served
/// again.
fn report_change(agent: &Agent, config: &Path) -> Option<PathBuf> {
    let file = identity(&agent.resolver.loader.changed_file(config)?);
    if lock(&agent.outdated).insert(identity(config)) {
        agent.options.callbacks.warn_message(&message!(
            "{} changed after `keyhost exec` started, so keyhost may prompt for each key",
            shown(&file),
            help = "{RESTART}"
        ));
    }
    Some(file)
}

/// Adds the changed `file` to the causes of `error`, and replaces the error's help, which assumes
/// that `TF_ENCRYPTION` is current. If the failure has another cause, it recurs after the restart
/// and shows its own help then.
pub(crate) fn explain_outdated(error: &Error, file: &Path) -> Error {
    let cause = format!("{} changed after `keyhost exec` started", shown(file));
    let message = error.explain().without_help().cause(&cause).help(RESTART);
    Error::Other {
        message,
        blame: error.blame(),
    }
}

/// Handles a call locally, in the keyhost process that `tofu` started, when no agent server has
/// handled it.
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

/// Checks a call, and responds according to its role.
fn respond_to_tofu(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    stored: Option<StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    let ResolvedCall { call, unit, .. } = resolved;
    for warning in unit.loaded.config.warnings() {
        agent.warn_once(warning);
    }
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

/// The checks that a call must pass before it gets a key or a plaintext.
fn check_call(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    stored: Option<&StoredMetadata>,
) -> Result<()> {
    let ResolvedCall {
        call, caller, unit, ..
    } = resolved;
    let command = &caller.command;

    // `tofu` makes these calls when it starts, before any write. It must not write with a key that
    // a leftover `TF_ENCRYPTION` has put in place of a team key or a `strict` configuration's.
    let precedes_writes = matches!(
        call.role,
        Role::Write { .. } | Role::Export(_) | Role::Probe
    );
    let may_write = |reading: &CommandLine| writes(unit, reading) || reading.creates_workspace();
    if precedes_writes && command.readings().iter().any(may_write) {
        overridden::check(agent.session(&unit.loaded).providers())?;
    }

    // A probe reports that `TF_ENCRYPTION` leaves the state unencrypted. That does no harm if the
    // module encrypts it without `TF_ENCRYPTION`.
    let is_harmless_probe = matches!(call.role, Role::Probe) && encrypts_own_state(agent, unit);
    if !is_harmless_probe {
        check_plaintext(agent, unit, caller, call)?;
    }
    check_dependency(agent, unit)?;

    if call.is_first(stored) {
        check_first_call(agent, unit, caller, call)?;
        agent.journal.record_start(caller);
    } else if matches!(call.role, Role::Probe | Role::Read { .. })
        && let Some(theirs) = &caller.environment
    {
        // A `tofu` that encrypts nothing makes no such first call. It still needs this part of that
        // check: it must not use a default in place of a `TF_VAR_…` that `exec` hides as a secret.
        check_hidden(agent, &unit.site.working, command, theirs)?;
    }
    Ok(())
}

/// Whether the module's own `encryption` block encrypts the state. It does not if `TF_ENCRYPTION`
/// has a `state` target, which replaces the block's.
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

/// Gets, stores or forgets a token for a credentials helper.
fn credentials(
    agent: &Agent,
    session: &Session,
    caller: &Caller,
    helper: Option<&str>,
    action: &CredentialsAction,
) -> Result<Response> {
    let config = session.config();
    let Some(address) = helper_address(config, helper)? else {
        return Ok(Response::Declined);
    };

    // `Credentials` takes ownership of its key providers, so it cannot borrow the session's. It
    // reaches the session's cached keys through the socket instead.
    let client = agent.socket.get().map(|socket| {
        let mut caller = caller.clone();
        caller.environment = None;
        Client::new(socket.clone(), session.identity()).calling_as(caller)
    });
    let providers = agent.options.key_providers(config).with_agent(client);
    let helper = Credentials::new(&address, providers, storage::configured(config)?)?;
    helper.perform(action).map(Response::Text)
}
