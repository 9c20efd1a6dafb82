//! Responds to a request for a key. A request goes one way, and each step returns what the next
//! one needs:
//!
//! | Step | Entry point | Result |
//! |---|---|---|
//! | 1. Identify the state | [`Resolver::identify`] | [`StateId`] |
//! | 2. Load its configuration | [`Resolver::load`] | [`Unit`] |
//! | 3. Make a [`Run`], and apply the rules | [`admit`] | [`Permit`] |
//! | 4. Provide the key | [`provide::respond`] | [`Response`] |
//!
//! [`call`] takes these steps for a *call*, which comes from the generated `TF_ENCRYPTION`, and
//! [`committed`] for a module's own `encryption` block. keyhost's own commands start `tofu`, whose
//! calls come back here, or use [`direct_read`] and `rekey::direct` for a local state.
//!
//! [`handle`] is the agent's entry point. It also serves inner commands and credentials helpers. It
//! can *decline* a request, which is not an error: the client then loads the configuration itself,
//! without the agent's variables and keys. It records the errors of calls in the *journal*, which
//! the command that started `tofu` reads afterwards, instead of relying on `tofu`'s output.
//!
//! [`Resolver::identify`]: super::state_resolution::resolver::Resolver::identify
//! [`Resolver::load`]: super::state_resolution::resolver::Resolver::load
//! [`StateId`]: super::state_resolution::resolver::StateId
//! [`Run`]: super::agent::run::Run
//! [`admit`]: super::rules::admit
//! [`Permit`]: keyhost_keys::permit::Permit
//! [`Unit`]: super::state_resolution::resolver::Unit

pub(super) mod call;
pub(super) mod committed;
pub(super) mod decrypt;
pub(super) mod direct_read;
pub(super) mod resolve;

mod provide;
mod served_config;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use keyhost_config::reference::Address;
use keyhost_keys::agent::Client;
use keyhost_keys::agent::protocol::{HexKey, Operation, Payload, Response};
use keyhost_keys::credentials::action::CredentialsAction;
use keyhost_keys::credentials::{Credentials, helper_address};
use keyhost_keys::error::{Error, Result, failure, plain_failure};
use keyhost_keys::storage;
use keyhost_providers::output::Recovery;
use keyhost_secrets::message::{Explain, Message};
use zeroize::Zeroizing;

use crate::agent::journal::RequestError;
use crate::agent::protocol::{AgentRequest, Role};
use crate::agent::{Agent, Session};
use crate::rules::admit;
use crate::rules::write::{Destination, New, Old, Write};
use crate::state_resolution::caller::Caller;
use crate::state_resolution::loader::Loaded;
use call::{check_expected, serve_call, serve_run};
use committed::BlockRequest;
use resolve::report_change;
use served_config::served_config;

/// For [`Response::Plaintext`], this replaces the ciphertext in `payload` with the plaintext.
pub(super) fn handle(
    agent: &Agent,
    request: AgentRequest,
    payload: &mut Payload,
) -> Result<Response> {
    // A write with read-only access is not an error to report. Some backends try to create a
    // missing state when they open it, and `call` records that separately.
    let caller = match &request.operation {
        Operation::Tofu(call, _) if !call.exceeds_access() => request.caller.clone(),
        _ => return respond(agent, request, payload),
    };

    let is_started_by_keyhost =
        matches!(&request.operation, Operation::Tofu(call, _) if call.expected.is_some());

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
        } else if is_started_by_keyhost && message.rule().is_some() {
            // A command such as `rekey` quotes `tofu`'s error, and prints the link itself.
            failure(message.without_rule())
        } else {
            error
        }
    })
}

fn respond(agent: &Agent, request: AgentRequest, payload: &mut Payload) -> Result<Response> {
    if let Operation::Warning(warning) = &request.operation {
        agent.warn(&Message::new(warning));
        return Ok(Response::Text(Zeroizing::default()));
    }

    // These steps apply even to a call that the agent would decline below.
    if let Operation::Tofu(call, stored) = &request.operation {
        let caller = &request.caller;
        check_expected(agent, call, caller)?;
        // Such a call is made only for the check above, by a `tofu` that needs no key.
        if matches!(call.role, Role::Check) {
            return provide::read_only(None);
        }
        // A `tofu` that writes keeps the configuration of its first call, even if the files change.
        if let Some(run) = agent.running.of(caller) {
            return serve_run(agent, &run, caller, call, stored.clone(), payload);
        }
    }

    let loaded = served_config(agent, &request);
    // `exec` uses `was_used` to notice a command that bypassed keyhost. A client that finds the
    // agent present has yet to request a key or token. One that is declined gets its own.
    let only_finds_agent = loaded.is_some() && matches!(request.operation, Operation::Presence);
    if !only_finds_agent {
        agent.was_used.store(true, Ordering::Relaxed);
    }
    let Some(loaded) = loaded else {
        report_change(agent, &request.config);
        return Ok(Response::Declined);
    };

    perform(agent, loaded, request, payload)
}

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
        Operation::OddPassphrase(address) => Ok(Response::Oddity(
            providers.odd_passphrase(&parse(address)?)?,
        )),
        Operation::SharedKey(address, data, stored) => {
            let request = BlockRequest {
                address: &parse(address)?,
                data,
                stored: stored.as_ref(),
            };
            request.respond_in_agent(agent, loaded, caller)
        }
        Operation::NewKey(address) => new_key(agent, &session, &parse(address)?),
        // This provider serves only as a member of a team key. A caller could send the member's
        // metadata from the key file, and the returned key would reveal the team's secret.
        Operation::StoredKey(address, _) | Operation::LastingKey(address, _)
            if providers.teams().is_only_member(&parse(address.clone())?) =>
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

/// A new key for a single file.
fn new_key(agent: &Agent, session: &Session, address: &Address) -> Result<Response> {
    let permit = admit(&Write {
        providers: session.providers(),
        old: Old::Unread,
        new: New::Key(address.clone()),
        destination: Destination::Client { agent, session },
    })?;

    let (output, recovery) = permit.file_key(address)?.even_if_encrypt_only();
    // Decline if the key is encrypt-only. The caller then generates a key itself,
    // decides whether to accept it, and warns about it.
    if !matches!(recovery, Recovery::Verified) {
        return Ok(Response::Declined);
    }

    let key = HexKey::new(&output.keys.encryption_key);
    Ok(Response::Key(key, output.metadata))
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
        Client::new(socket.clone(), session.identity()).calling_as(&caller)
    });
    let providers = agent.options.key_providers(config).with_agent(client);
    let helper = Credentials::new(&address, providers, storage::configured(config)?)?;
    helper.perform(action).map(Response::Text)
}
