//! The path of a request, from top to bottom: whether the agent serves it, which checks it has to
//! pass, and what responds to it.

use std::path::{Path, PathBuf};
use std::slice;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::crypto::random;
use keyhost_secrets::message::{Explain, message};
use keyhost_secrets::secret::Secret;
use zeroize::Zeroizing;

use super::checks::{check_dependency, check_plaintext, check_waiting};
use super::decrypt::decrypt;
use super::key_check::tofu_command::{check_first_call, check_inputs};
use super::plan_location;
use super::provide::provide;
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
use crate::opentofu::agent::secrets::{check_hidden, enclosing};
use crate::opentofu::agent::{Agent, Client, Session};
use crate::opentofu::state_resolution::caller::Caller;
use crate::opentofu::state_resolution::command_check::check_command;
use crate::opentofu::state_resolution::loader::Loaded;
use crate::opentofu::state_resolution::lookup::Lookup;
use crate::opentofu::state_resolution::resolver::Unit;
use crate::opentofu::state_resolution::site::StateVariables;
use crate::paths::{identity, shown};

/// The error for a call that [exceeds its access](Call::exceeds_access).
const READ_ONLY: &str = "keyhost started this command with read-only access to the state";

/// The agent withholds its secrets from files written after it started, and the running command's
/// `TF_ENCRYPTION` cannot be updated.
const RESTART: &str = "exit the shell, or end the command, and start `keyhost exec` again";

/// A call from `tofu`, and the unit that it concerns.
pub(super) struct Resolved<'a> {
    pub(super) call: &'a Call,
    pub(super) caller: &'a Caller,
    pub(super) lookup: &'a Lookup,
    pub(super) unit: Unit,
}

/// Responds to a request, and keeps the errors of `tofu`'s calls for the end of the command.
pub(super) fn handle(
    agent: &Agent,
    request: AgentRequest,
    payload: &mut Payload,
) -> Result<Response> {
    let caller = match &request.operation {
        Operation::Tofu(call, _) if !call.exceeds_access() => request.caller.clone(),
        _ => return respond(agent, request, payload),
    };

    respond(agent, request, payload).map_err(|error| {
        let message = error.explain().or_help(error.help());
        agent.journal.record(&caller, |activity| {
            activity.was_refused |= matches!(error, Error::Unit(_));
            // `tofu show` tries one file as a plan, and then as a state.
            if caller.command.words().first() == Some(&"show") {
                activity.errors.clear();
            }
            activity.errors.insert(RequestError {
                message: message.clone(),
                may_suggest_team_command: error.may_suggest_team_command(),
            });
        });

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

    if let Operation::Tofu(call, stored) = &request.operation
        && let Some(run) = agent.running.of(&request.caller)
    {
        return serve_run(agent, &run, &request.caller, call, stored.clone(), payload);
    }

    let loaded = served_config(agent, &request);
    if !matches!(
        (&loaded, &request.operation),
        (Ok(Some(_)), Operation::Presence)
    ) {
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
        Ok(unit) if !is_overridden(agent, &unit.loaded, caller) => unit,
        Err(error @ Error::Unit(_)) => return Err(error),
        Ok(_) => return Ok(Response::Declined),
        // keyhost runs this `tofu` itself, and needs the agent to see all of its requests.
        Err(error) if call.expected.is_some() => {
            agent
                .watches
                .check_configuration(&agent.journal, caller, None)?;
            return Err(error);
        }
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
    agent
        .watches
        .check_configuration(&agent.journal, caller, Some(&unit.loaded))?;
    lock(&agent.outdated).remove(&unit.loaded.variant.identity);

    let session = agent.session(&unit.loaded);
    let run = Arc::new(Run::new(lookup, unit, session, caller));
    // A command that only reads is better served by the newest files.
    if writes(&run.unit, &caller.command) {
        agent.running.keep(caller, &run);
    }
    serve_run(agent, &run, caller, call, stored, payload)
}

fn serve_run(
    agent: &Agent,
    run: &Run,
    caller: &Caller,
    call: &Call,
    stored: Option<StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    let resolved = Resolved {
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

fn shared_key(
    agent: &Agent,
    session: &Session,
    loaded: Arc<Loaded>,
    caller: &Caller,
    address: &Address,
) -> Result<Response> {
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

/// Refuses a caller that differs from [`Call::expected`], and responds to [`Role::Check`].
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
    Ok(Some(Response::KeyPair {
        encryption: HexKey::new(&Secret::new(random::bytes(32).map_err(failure)?)),
        decryption: None,
        metadata: StoredMetadata::new(),
    }))
}

/// Returns the configuration that a request names, or `None` if the caller has to load it
/// itself. A configuration that fails to load also gives `None`, so that the caller reports the
/// error.
fn served_config(agent: &Agent, request: &AgentRequest) -> Result<Option<Arc<Loaded>>> {
    let AgentRequest {
        config,
        caller,
        operation,
        ..
    } = request;
    let resolver = &agent.resolver;

    let is_root = *config == agent.root().identity();
    if is_root && matches!(operation, Operation::Tofu(..)) {
        return Ok(Some(Arc::clone(&resolver.loader.root)));
    }

    let is_helper = matches!(operation, Operation::Credentials { .. });
    if !(is_root || config.is_file() && (is_helper || is_in_repository(agent, config))) {
        return Ok(None);
    }

    let site = if caller.has_module() {
        let Ok(site) = resolver.site(&resolver.lookup, caller) else {
            return Ok(None);
        };
        Some(site)
    } else {
        None
    };

    let loaded = match &site {
        Some(site) => resolver
            .loader
            .load(config, site.workspace(caller), &site.variables),
        None => resolver
            .loader
            .load(config, caller.workspace(), &StateVariables::default()),
    };
    let Ok(loaded) = loaded else {
        return Ok(None);
    };

    if is_overridden(agent, &loaded, caller)
        || !is_helper && selects_other_keys(agent, &loaded, caller)
        || !(is_root || needs_agent_inputs(agent, &loaded, is_helper))
    {
        return Ok(None);
    }
    if let Some(site) = &site {
        check_command(&resolver.lookup, &loaded.config, site, caller)?;
    }
    Ok(Some(loaded))
}

fn is_in_repository(agent: &Agent, config: &Path) -> bool {
    let lookup = &agent.resolver.lookup;
    lookup.is_enabled
        && config.ends_with(keyhost_config::lookup::FILE_NAME)
        && config.starts_with(lookup.top())
}

/// Whether the caller has its own value for a variable of the configuration.
fn is_overridden(agent: &Agent, loaded: &Loaded, caller: &Caller) -> bool {
    let is_inherited = |name: &str, value: &str| {
        let own = &agent.resolver.loader.inputs.environment;
        agent.options.shares_environment
            && own
                .iter()
                .any(|(own_name, own_value)| own_name == name && own_value == value)
    };

    caller
        .variables
        .iter()
        .any(|(name, value)| loaded.config.has_variable(name) && !is_inherited(name, value))
}

/// Whether the caller is a keyhost command whose own environment selects other keys.
fn selects_other_keys(agent: &Agent, loaded: &Arc<Loaded>, caller: &Caller) -> bool {
    let Some(environment) = &caller.environment else {
        return false;
    };
    if caller.is_tofu {
        return false;
    }

    let session = agent.session(loaded);
    let comparison = agent.comparison(session.providers(), environment);
    let used: Vec<_> = loaded
        .config
        .addresses(PluginKind::KeyProvider)
        .filter(|address| !session.providers().is_only_member(address))
        .cloned()
        .collect();
    let differs = !comparison.differences(None, &used).is_empty();

    if differs && needs_agent_inputs(agent, loaded, false) {
        let warning = message!(
            "an inner keyhost command selects another key, so it does not get the variables of this `exec`",
            help = "give it those variables too"
        );
        agent.warn(&warning);
    }
    differs
}

/// Whether a configuration needs a variable that the agent has and its clients did not inherit.
/// For a credentials helper, a variable counts even if the client could read it from the
/// variable's `command` or `file`.
fn needs_agent_inputs(agent: &Agent, loaded: &Loaded, is_helper: bool) -> bool {
    let config = &loaded.config;
    let names = enclosing(agent).variables;
    names.iter().any(|name| {
        config.has_variable(name) && (is_helper || config.variable_source(name).is_none())
    })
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
    let is_overridden = agent
        .resolver
        .loader
        .enclosing
        .as_ref()
        .is_some_and(|enclosing| enclosing.is_overridden);
    if is_overridden && matches!(call.role, Role::Write { .. }) {
        return Err(UnitError::LostEncryption.into());
    }

    let caller = Caller::started_by_tofu(agent.environment()).with_environment(agent.environment());
    let resolved = Resolved {
        call,
        caller: &caller,
        lookup: &agent.resolver.lookup,
        unit: agent.resolve(&caller)?,
    };
    respond_to_tofu(agent, &resolved, stored, payload)
}

fn respond_to_tofu(
    agent: &Agent,
    resolved: &Resolved<'_>,
    stored: Option<StoredMetadata>,
    payload: &mut Payload,
) -> Result<Response> {
    let Resolved { call, unit, .. } = resolved;
    for warning in unit.loaded.config.warnings() {
        agent.warn_once(warning);
    }

    let may_write = matches!(
        call.role,
        Role::Write { .. } | Role::Export(_) | Role::Probe
    );
    let command = &resolved.caller.command;
    if may_write && (writes(unit, command) || command.creates_workspace()) {
        overridden::check(agent.session(&unit.loaded).providers())?;
    }

    let has_own_block = || {
        let outline = Outline::read(&unit.site.working, &Inputs::default());
        // The module's own `encryption` block encrypts the state only if `TF_ENCRYPTION` has no
        // `state` target, which would replace the block's target.
        outline.state_provider.is_some() && !agent.root().config().has_target(&TargetName::State)
    };
    if !(matches!(call.role, Role::Probe) && has_own_block()) {
        check_plaintext(agent, unit, resolved.caller, call)?;
    }
    check_dependency(agent, unit)?;
    if call.is_first(stored.as_ref()) {
        check_first_call(agent, unit, resolved.caller, call)?;
        agent.journal.record_start(resolved.caller);
    } else if matches!(call.role, Role::Probe | Role::Read { .. })
        && let Some(theirs) = &resolved.caller.environment
    {
        check_hidden(agent, &unit.site.working, &resolved.caller.command, theirs)?;
    }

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
        Role::Decrypt => {
            let plaintext = decrypt(agent, resolved, payload)?;
            agent
                .watches
                .check_state(&agent.journal, resolved.caller, &plaintext)?;
            *payload = plaintext.into_bytes();

            if call.target == TargetName::State {
                let size = Some(payload.len() as u64);
                agent
                    .journal
                    .record(resolved.caller, |activity| activity.state_size = size);
            }
            Ok(Response::Plaintext)
        }
        _ => provide(agent, resolved, stored),
    }
}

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
