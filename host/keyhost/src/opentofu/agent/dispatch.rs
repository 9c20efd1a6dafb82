//! Routes each request to the agent's handler for its operation.

use std::slice;
use std::sync::atomic::Ordering;

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::Explain;
use zeroize::Zeroizing;

use super::client::Client;
use super::protocol::{Call, HexKey, Operation, Payload, Request, Response, Role};
use super::session::Session;
use super::sessions::Agent;
use crate::error::{Error, Result, failure, plain_failure};
use crate::keys::credentials::action::CredentialsAction;
use crate::keys::credentials::{Credentials, helper_address};
use crate::keys::key_provider::cache::lock;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::output::Output;
use crate::keys::key_provider::round_trip::Recovery;
use crate::keys::storage;
use crate::opentofu::unit::UnitError;
use crate::opentofu::unit::caller::Caller;
use crate::opentofu::unit::lookup::Lookup;
use crate::opentofu::unit::resolver::Unit;

/// The error with which [`Role::Encrypt`] fails.
const READ_ONLY: &str = "keyhost started this command with read-only access to the state";

/// A call from `tofu`, and the unit that it concerns.
pub(super) struct Resolved<'a> {
    pub(super) call: &'a Call,
    pub(super) caller: &'a Caller,
    pub(super) lookup: &'a Lookup,
    pub(super) unit: Unit,
}

impl Agent {
    /// Whether any process has requested a key or a token.
    pub fn was_used(&self) -> bool {
        self.was_used.load(Ordering::Relaxed)
    }

    pub(super) fn handle(&self, request: Request, payload: &mut Payload) -> Result<Response> {
        if let Operation::Warning(text) = &request.operation {
            self.warn_once(text);
            return Ok(Response::Text(Zeroizing::default()));
        }
        if let Operation::Tofu(call, _) = &request.operation
            && let Some(response) = self.check_expected(call, &request.caller)?
        {
            return Ok(response);
        }
        let loaded = self.served_config(&request);
        if !matches!(
            (&loaded, &request.operation),
            (Ok(Some(_)), Operation::Presence)
        ) {
            self.was_used.store(true, Ordering::Relaxed);
        }
        let Some(loaded) = loaded? else {
            self.report_change(&request.config);
            return Ok(Response::Declined);
        };
        let session = self.session(&loaded);
        let (caller, providers) = (&request.caller, session.providers());
        let parse = |address: String| address.parse::<Address>().map_err(plain_failure);
        let new = |output: Output| (output.keys.encryption_key, output.metadata);
        let (key, metadata) = match request.operation {
            Operation::Presence | Operation::Warning(_) => {
                return Ok(Response::Text(Zeroizing::default()));
            }
            Operation::Tofu(call, stored) => {
                let lookup = self
                    .resolver
                    .lookup
                    .starting_with(&loaded.path, call.lookup);
                let unit = match self.resolver.resolve(&lookup, caller) {
                    Ok(unit) if !self.is_overridden(&unit.loaded, caller) => unit,
                    Err(error @ Error::Unit(_)) => return Err(error),
                    Ok(_) => return Ok(Response::Declined),
                    Err(_) => {
                        let configs = self.resolver.configs_for(&lookup, caller);
                        return Ok(match configs.iter().find_map(|it| self.report_change(it)) {
                            Some(file) => Response::Outdated(file.into()),
                            None => Response::Declined,
                        });
                    }
                };
                lock(&self.outdated).remove(&unit.loaded.variant.identity);
                let resolved = Resolved {
                    call: &call,
                    caller,
                    lookup: &lookup,
                    unit,
                };
                let response = self.call(&resolved, stored, payload);
                if let Err(Error::Unit(_)) = response {
                    self.record(caller, |activity| activity.was_refused = true);
                }
                if let (Err(error), true) = (&response, call.is_rekey) {
                    self.record(caller, |activity| {
                        let message = || error.explain().or_help(error.help());
                        activity.refusals.rekey.get_or_insert_with(message);
                    });
                }
                return response;
            }
            Operation::Credentials { helper, action } => {
                return self.credentials(&session, caller, helper.as_deref(), &action);
            }
            Operation::SkippedRecipients(address) => {
                let reasons = providers.skipped_recipients(&parse(address)?)?;
                return Ok(Response::Text(reasons.join("\n").into()));
            }
            Operation::SharedKey(address, _) => {
                let address = parse(address)?;
                if caller.is_tofu && caller.environment.is_some() {
                    let site = self.resolver.site(&self.resolver.lookup, caller)?;
                    let unit = Unit {
                        workspace: site.workspace(caller).to_owned(),
                        site,
                        loaded,
                    };
                    self.check_inputs(&unit, caller, slice::from_ref(&address), None)?;
                }
                new(self.encryption_key(&session, &address)?)
            }
            Operation::NewKey(address) => {
                let address = parse(address)?;
                self.check_given_secrets(&session, &address)?;
                let (output, recovery) =
                    providers.confirmed(&address, |address| providers.generate(address))?;
                // Decline if the key is encrypt-only. The caller then generates a key itself,
                // decides whether to accept it, and warns about it.
                if !matches!(recovery, Recovery::Verified) {
                    return Ok(Response::Declined);
                }
                new(output)
            }
            // This provider serves only as a member of a team key. A caller could send the member's
            // metadata from the key file, and the returned key would reveal the team's secret.
            Operation::StoredKey(address, _) | Operation::LastingKey(address, _)
                if providers.is_only_member(&parse(address.clone())?) =>
            {
                return Ok(Response::Declined);
            }
            Operation::StoredKey(address, stored) => providers
                .shared_decryption_key(&parse(address)?, &stored)?
                .with_used_metadata(stored),
            Operation::LastingKey(address, stored) => providers
                .lasting_key(&parse(address)?, &stored)?
                .with_used_metadata(stored),
        };
        Ok(Response::Key(HexKey::new(&key), metadata))
    }

    /// Handles a call locally, in the keyhost process that `tofu` started, when no agent server has
    /// handled it.
    pub(crate) fn call_directly(
        &self,
        call: &Call,
        stored: Option<StoredMetadata>,
        payload: &mut Payload,
    ) -> Result<Response> {
        let is_overridden = self
            .resolver
            .loader
            .enclosing
            .as_ref()
            .is_some_and(|it| it.is_overridden);
        if is_overridden && matches!(call.role, Role::Write { .. }) {
            return Err(UnitError::LostEncryption.into());
        }
        let caller =
            Caller::started_by_tofu(self.environment()).with_environment(self.environment());
        let resolved = Resolved {
            call,
            caller: &caller,
            lookup: &self.resolver.lookup,
            unit: self.resolve(&caller)?,
        };
        self.call(&resolved, stored, payload)
    }

    fn call(
        &self,
        resolved: &Resolved<'_>,
        stored: Option<StoredMetadata>,
        payload: &mut Payload,
    ) -> Result<Response> {
        let Resolved { call, unit, .. } = resolved;
        for warning in unit.loaded.config.warnings() {
            self.warn_once(warning);
        }
        let has_own_block = || {
            let outline = Outline::read(&unit.site.working, &Inputs::default());
            // The module's own `encryption` block encrypts the state only if `TF_ENCRYPTION` has no
            // `state` target, which would replace the block's target.
            outline.state_provider.is_some() && !self.root().config().has_target(&TargetName::State)
        };
        if !(matches!(call.role, Role::Probe) && has_own_block()) {
            self.check_plaintext(unit, resolved.caller, call)?;
        }
        self.check_dependency(unit)?;
        if call.is_first(stored.as_ref()) {
            self.check_first_call(unit, resolved.caller, call)?;
        }
        match call.role {
            Role::Encrypt => {
                self.record(resolved.caller, |activity| activity.refusals.write = true);
                Err(failure(READ_ONLY))
            }
            Role::Decrypt => {
                let plaintext = self.decrypt(resolved, payload)?;
                self.apply_watch(resolved.caller, &plaintext)?;
                *payload = plaintext.into_bytes();
                Ok(Response::Plaintext)
            }
            _ => self.provide(resolved, stored),
        }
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
        // `Credentials` takes ownership of its key providers, so it cannot borrow the session's. It
        // reaches the session's cached keys through the socket instead.
        let client = self.socket.get().map(|socket| {
            let mut caller = caller.clone();
            caller.environment = None;
            Client::new(socket.clone(), session.identity()).calling_as(caller)
        });
        let providers = self.options.key_providers(config).with_agent(client);
        let helper = Credentials::new(&address, providers, storage::configured(config)?)?;
        helper.perform(action).map(Response::Text)
    }
}
