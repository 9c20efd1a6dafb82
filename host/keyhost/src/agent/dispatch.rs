//! Decides whether the agent serves a request, and routes it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::shown_text;
use zeroize::Zeroizing;

use super::client::Client;
use super::protocol::{
    Call, Caller, HexKey, Operation, Payload, Plaintext, Request, Response, Role, failure,
};
use super::session::Session;
use super::sessions::Agent;
use crate::credentials::action::CredentialsAction;
use crate::credentials::{Credentials, helper_address};
use crate::error::Result;
use crate::key_provider::metadata::StoredMetadata;
use crate::key_provider::output::Output;
use crate::key_provider::round_trip::Recovery;
use crate::storage;

impl Agent {
    /// Whether any process has requested a key or a token.
    pub fn was_used(&self) -> bool {
        self.was_used.load(Ordering::Relaxed)
    }

    pub(super) fn handle(&self, request: Request, payload: &mut Payload) -> Result<Response> {
        let session = self.session_for(&request);
        if session.is_none() || !matches!(request.operation, Operation::Presence) {
            self.was_used.store(true, Ordering::Relaxed);
        }
        let Some(session) = session else {
            return Ok(Response::Declined);
        };
        let (caller, providers) = (&request.caller, session.providers());
        let parse = |address: String| address.parse::<Address>().map_err(failure);
        let new = |output: Output| (output.keys.encryption_key, output.metadata);
        let (key, metadata) =
            match request.operation {
                Operation::Presence => return Ok(Response::Text(Zeroizing::default())),
                Operation::Tofu(call, stored) => {
                    return self.call(&session, caller, &call, stored, payload);
                }
                Operation::Credentials { helper, action } => {
                    return self.credentials(&session, caller, helper.as_deref(), &action);
                }
                Operation::SharedKey(address, _) => new(providers
                    .confirmed(&parse(address)?, |address| providers.session_key(address))?),
                Operation::NewKey(address) => {
                    let address = parse(address)?;
                    let (output, recovery) =
                        providers.confirmed(&address, |address| providers.generate(address))?;
                    // The caller decides whether it accepts an encrypt-only key, and warns about it.
                    if !matches!(recovery, Recovery::Verified) {
                        return Ok(Response::Declined);
                    }
                    new(output)
                }
                Operation::StoredKey(address, stored) => providers
                    .shared_decryption_key(&parse(address)?, &stored)?
                    .with_metadata(stored),
                Operation::LastingKey(address, stored) => providers
                    .lasting_key(&parse(address)?, &stored)?
                    .with_metadata(stored),
            };
        Ok(Response::Key(HexKey::new(&key), metadata))
    }

    /// Handles a call from `tofu` in the process that `tofu` started, when no server does.
    pub(crate) fn call_directly(
        &self,
        call: &Call,
        stored: Option<StoredMetadata>,
        payload: &mut Payload,
    ) -> Result<Response> {
        let caller = Caller::in_directory(".".as_ref());
        let session = self.nearest(&caller, call.lookup)?;
        self.call(&session, &caller, call, stored, payload)
    }

    fn call(
        &self,
        session: &Arc<Session>,
        caller: &Caller,
        call: &Call,
        stored: Option<StoredMetadata>,
        payload: &mut Payload,
    ) -> Result<Response> {
        for warning in session.config().warnings() {
            self.warn_once(warning);
        }
        self.check_plaintext(session, call.plaintext)?;
        match call.role {
            Role::Encrypt => Err(failure(
                "keyhost started this command with read-only access to the state",
            )),
            Role::Decrypt => {
                *payload = self.decrypt(session, caller, call, payload)?.into_bytes();
                Ok(Response::Plaintext)
            }
            _ => self.provide(session, caller, call, stored),
        }
    }

    /// All units share one `TF_ENCRYPTION`, which may allow more than a unit's configuration.
    fn check_plaintext(&self, session: &Session, allowed: Plaintext) -> Result<()> {
        for (name, is_allowed) in [
            (TargetName::State, allowed.states),
            (TargetName::Plan, allowed.plans),
        ] {
            if !is_allowed || !session.config().has_target(&name) {
                continue;
            }
            let target = session.config().target(&name)?;
            let message = |verb: &str| {
                format!(
                    "{} {verb} the {name}, but this command allows an unencrypted one\nhelp: start `keyhost exec` in that directory, or use the same settings in {}",
                    shown_text::path(session.path()),
                    shown_text::path(self.root().path())
                )
            };
            if target.enforced {
                return Err(failure(message("enforces encryption of")));
            }
            let mut methods = target.methods.iter();
            if !allowed.is_migration
                && !methods.any(|named| matches!(named.method, Method::Unencrypted))
            {
                self.warn_once(&message("encrypts"));
            }
        }
        Ok(())
    }

    /// If a configuration fails to load here, the declined caller loads it and reports the error.
    fn session_for(&self, request: &Request) -> Option<Arc<Session>> {
        let Request {
            config,
            caller,
            operation,
            ..
        } = request;
        let own_variables = &self.options.inputs.environment;
        let session = match (operation, *config == self.root().identity) {
            (Operation::Tofu(call, _), true) => self.nearest(caller, call.lookup).ok()?,
            (_, true) => self.session(config, caller).ok()?,
            // A separately configured helper may need variables that the command did not inherit.
            (Operation::Credentials { .. }, false)
                if !self.options.shares_environment && config.is_file() =>
            {
                let session = self.session(config, caller).ok()?;
                let own = own_variables.iter().map(|(name, _)| name.as_str());
                let mut removed = own.chain(self.root().config().sensitive_variables());
                removed
                    .any(|name| session.config().has_variable(name))
                    .then_some(session)?
            }
            (_, false) => return None,
        };
        let is_inherited = |name: &str, value: &str| {
            self.options.shares_environment
                && own_variables
                    .iter()
                    .any(|own| own.0 == name && own.1 == value)
        };
        let mut variables = caller.variables.iter();
        let overrides = variables
            .any(|(name, value)| session.config().has_variable(name) && !is_inherited(name, value));
        (!overrides).then_some(session)
    }

    fn credentials(
        &self,
        session: &Session,
        caller: &Caller,
        helper: Option<&str>,
        action: &CredentialsAction,
    ) -> Result<Response> {
        let config = session.config();
        let Some(address) = helper_address(config, helper)? else {
            return Ok(Response::Declined);
        };
        // A helper owns its key providers, so it reaches the session's cache through the socket.
        let client = self.serving.get().map(|(socket, _)| {
            Client::new(socket.clone(), &session.identity)
                .workspace(caller.workspace())
                .inside_agent()
        });
        let providers = self.options.key_providers(config).with_agent(client);
        let helper = Credentials::new(&address, providers, storage::configured(config)?)?;
        helper.perform(action).map(Response::Text)
    }
}
