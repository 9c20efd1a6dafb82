//! Responds to the external key providers of the generated `TF_ENCRYPTION`.
//!
//! `tofu` calls a key provider without metadata to get a key for writing, which it does when it
//! starts. It calls again, with the *stored* metadata of a state or plan, each time it decrypts
//! one. The call's [`Role`] says what the provider is for:
//!
//! - `Write` belongs to the method that encrypts, and is the only one whose encryption key is real.
//! - `Copy` stores the metadata of `Write` under another metadata key, so that the state stays
//!   readable after a method is renamed, and for the module's own `encryption` block.
//! - `Read` belongs to a method that only decrypts, such as a fallback.
//! - `Record` only shows the stored metadata to the agent. The *last fallback*, an external method
//!   in [`super::decrypt`], needs it, because `tofu` gives a method nothing but the ciphertext.
//! - `Probe`, `Export` and `Check` get no usable key. They let the agent check the command first.
//!
//! The agent normally *serves* all calls on its socket. Otherwise, each call creates an agent in
//! its own process, which knows nothing of the other calls.

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::crypto::random;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use keyhost_secrets::threads::side_by_side;

use super::call::ResolvedCall;
use super::checks::{check_backend, check_own_block};
use super::decrypt::other_key;
use super::plan_location;
use super::writes::writes;
use crate::error::unit::USE_SHIM;
use crate::error::{Error, Result, failure, plain_failure};
use crate::keys::decision::Key;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::selection::writer;
use crate::keys::team::require_own_access;
use crate::opentofu::agent::journal::EventKind;
use crate::opentofu::agent::protocol::{Call, Decryption, DecryptionKeys, HexKey, Response, Role};
use crate::opentofu::agent::readers::{check_readers, check_rekey, check_saved_plan};
use crate::opentofu::agent::secrets::check_inherited;
use crate::opentofu::agent::team_key::check_key_file_unchanged;
use crate::opentofu::agent::{Agent, Session};
use crate::opentofu::state_resolution::caller::Caller;

/// How many sets of stored metadata are kept per directory and workspace. One is not enough,
/// because `tofu` reads remote states in parallel.
const MAXIMUM_STORED: usize = 64;

pub(super) fn provide(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    stored: Option<StoredMetadata>,
) -> Result<Response> {
    let ResolvedCall {
        call, caller, unit, ..
    } = resolved;
    let session = &*agent.session(&unit.loaded);
    let request = KeyRequest {
        agent,
        resolved,
        session,
        stored: stored.as_ref(),
        is_serving: agent.socket.get().is_some(),
    };
    if let Role::Write {
        aad, written_keys, ..
    } = &call.role
    {
        request.check_write(aad, written_keys)?;
    }

    record_metadata(agent, caller, call, stored.as_ref());
    if let Some(stored) = &stored {
        request.check_readers(stored)?;
    }

    let response = request.respond()?;
    request.check_environment()?;
    Ok(response)
}

struct KeyRequest<'a> {
    agent: &'a Agent,
    resolved: &'a ResolvedCall<'a>,
    /// The keys of the module's configuration, shared by all calls that use it.
    session: &'a Session,
    /// The metadata of the data that `tofu` is about to decrypt.
    stored: Option<&'a StoredMetadata>,
    /// Whether the agent has a socket, and so sees all calls of this `tofu`.
    is_serving: bool,
}

impl KeyRequest<'_> {
    /// The checks of [`Role::Write`] that need no key.
    fn check_write(&self, aad: &[u8], written_keys: &[String]) -> Result<()> {
        let Self { agent, session, .. } = *self;
        let ResolvedCall {
            call, caller, unit, ..
        } = self.resolved;

        let address = encrypting_provider(session, &call.target, Some(aad))?;
        if call.target == TargetName::State {
            check_backend(unit, caller)?;
        }
        agent.check_given_secrets(session, &address)?;

        // The module's own `encryption` block must still find its metadata after the write.
        // `written_keys` has this provider's metadata key first, then those of its copies. It is
        // empty if the command writes no state, or migrates it.
        if let Some((own, _)) = written_keys.split_at_checked(1) {
            // Without a server, `Role::Copy` stores no metadata.
            let keys = if self.is_serving { written_keys } else { own };
            check_own_block(unit, &address, Some(keys))?;
        }
        Ok(())
    }

    /// Runs once the response has read the secrets, but never after `tofu` may have changed a
    /// resource.
    fn check_environment(&self) -> Result<()> {
        let ResolvedCall {
            call, caller, unit, ..
        } = self.resolved;
        let is_early = self.stored.is_none() || !writes(unit, &caller.command);
        let is_users = self.is_serving && !call.is_rekey && call.expected.is_none();

        match &caller.environment {
            Some(theirs) if is_early && is_users && call.target == TargetName::State => {
                check_inherited(self.agent, self.session.providers(), theirs)
            }
            _ => Ok(()),
        }
    }

    /// Refuses a change of the state's readers that the command must not make. This runs for each
    /// key provider that gets `stored` metadata, because any may have the state's.
    fn check_readers(&self, stored: &StoredMetadata) -> Result<()> {
        let Self { agent, session, .. } = *self;
        let ResolvedCall {
            call, caller, unit, ..
        } = self.resolved;
        let providers = session.providers();
        let Some(address) = writer(providers, &TargetName::State) else {
            return Ok(());
        };
        if call.target != TargetName::State {
            return Ok(());
        }

        if !self.is_serving {
            check_key_file_unchanged(providers, &address, &caller.command)?;
        }

        let new = || Ok(agent.encryption_key(session, &address)?.metadata);
        // If keyhost started `tofu` and it writes, that is `rekey`, possibly with `--migrate-to`.
        if !call.is_rekey && call.expected.is_none() {
            return check_readers(providers, Some(&unit.site), caller, stored, new);
        }
        if call.is_rekey && session.has_team() {
            check_rekey(stored, &new()?)?;
        }
        Ok(())
    }

    fn respond(&self) -> Result<Response> {
        let Self { agent, session, .. } = *self;
        let call = self.resolved.call;
        // `tofu` requires an encryption key even from a provider that never encrypts. Nobody can
        // recover this one, so `encryption::writer` gives it to no method that could write.
        let unused = Secret::new(random::bytes(32).map_err(failure)?);

        match &call.role {
            // A rewrite gives `Write` no decryption key, because `tofu` writes an unchanged state
            // only if a fallback has decrypted it. If the rewrite's agent has stopped, this process
            // lacks its variables, and so could derive a different key.
            Role::Write {
                decryption: Decryption::Never,
                ..
            } if !self.is_serving => Err(failure("the agent has stopped")),
            Role::Write { decryption, .. } => self.write(*decryption),
            // Without a server, this process cannot know the metadata that `Write` returned.
            Role::Copy if self.is_serving => {
                let address = encrypting_provider(session, &call.target, None)?;
                let metadata = agent.encryption_key(session, &address)?.metadata;
                Ok(key_pair(&unused, None, metadata))
            }
            // `TF_ENCRYPTION` names the providers of the configuration that it was generated from.
            // A module with another configuration is left to the last fallback.
            Role::Read { config, provider } if *config == session.identity().to_string_lossy() => {
                self.read(provider, &unused)
            }
            // Return a dummy decryption key, because `tofu` skips an external method that has none.
            Role::Record => Ok(key_pair(&unused, Some(&unused), StoredMetadata::new())),
            // `Probe`, `Export`, `Check` and the remaining `Copy` and `Read` calls get no key.
            _ => Ok(key_pair(&unused, None, StoredMetadata::new())),
        }
    }

    /// Returns the key for new data and, if `tofu` is decrypting, the key of the stored data.
    fn write(&self, decryption: Decryption) -> Result<Response> {
        let Self { agent, session, .. } = *self;
        let ResolvedCall {
            call, caller, unit, ..
        } = self.resolved;

        // A shell under `exec` can run `tofu` many times, and each run starts with this request.
        // Forget earlier wrong passphrases, so that the new run can prompt again.
        let is_start_of_run = self.stored.is_none() && call.target == TargetName::State;
        if is_start_of_run && !call.is_rekey {
            allow_prompts(session);
        }

        let address = encrypting_provider(session, &call.target, None)?;
        let new = || agent.encryption_key(session, &address);
        let (new, old) = match self.stored {
            Some(_) => side_by_side(new, || self.decryption_key(&address, decryption)),
            None => (new(), Ok(None)),
        };
        let new = new.inspect_err(|_| agent.suggest_workspace(unit, &caller.command));
        // If both keys fail, the error is that of the stored data.
        let old = old?;
        let mut new = new?;

        self.check_new_key(&address, &new.metadata)?;

        // A saved plan records the `var_files` that selected the key, for comparison at the apply.
        if call.target == TargetName::Plan && caller.command.has("out") {
            let lookup = self.resolved.lookup;
            plan_location::record(session.providers(), lookup, &unit.site, &mut new.metadata);
        }

        let event = EventKind::NewKey(new.metadata.clone());
        agent.journal.emit(caller, &call.target, event);
        let key = &new.keys.encryption_key;
        Ok(key_pair(key, old.as_ref(), new.metadata))
    }

    fn check_new_key(&self, address: &Address, new: &StoredMetadata) -> Result<()> {
        let ResolvedCall {
            call, caller, unit, ..
        } = self.resolved;
        let session = self.session;
        let target = &call.target;

        // The state may move to this key from that of a fallback, a migration's method or a relative.
        // If only another configuration has unlocked this team key, the module could not read it.
        let has_fallback = session.providers().decide(target)?.readers.len() > 1;
        let tries_relatives = call.keys != DecryptionKeys::Usual;
        let may_change_key = has_fallback || call.plaintext.is_migration || tries_relatives;
        if *target == TargetName::State && may_change_key {
            require_own_access(session.providers(), address)?;
        }

        // `tofu` applies a saved plan to the backend that the plan names. That may not be the one
        // that the module is initialized with, and whose `var_files` selected this key.
        if unit.may_use_other_location(caller) {
            check_saved_plan(session.providers(), target, self.stored, new)?;
        }
        Ok(())
    }

    fn read(&self, provider: &str, unused: &Secret) -> Result<Response> {
        let session = self.session;
        let address = provider.parse().map_err(plain_failure)?;

        // This provider serves only as a member of a team key. A caller could send the member's
        // metadata from the key file, and the returned key would reveal the team's secret.
        if session.providers().is_only_member(&address) {
            return Ok(Response::Declined);
        }

        // The configuration may have lost this fallback since `TF_ENCRYPTION` was generated.
        // Without a decryption key, `tofu` goes on to the next one.
        let is_reader = session
            .providers()
            .decide(&self.resolved.call.target)?
            .own_providers()
            .any(|own| *own == address);
        if !is_reader {
            return Ok(key_pair(unused, None, StoredMetadata::new()));
        }

        let key = self.decryption_key(&address, Decryption::Optional)?;
        Ok(key_pair(unused, key.as_ref(), StoredMetadata::new()))
    }

    /// The key of the stored data. `None` makes `tofu` try its next fallback, and an error stops
    /// it.
    fn decryption_key(&self, address: &Address, decryption: Decryption) -> Result<Option<Secret>> {
        let Self { agent, session, .. } = *self;
        let target = &self.resolved.call.target;
        let Some(stored) = self.stored else {
            return Ok(None);
        };

        match decryption {
            Decryption::Never => Ok(None),
            // The agent keeps an error for the last fallback, which reports it if no key works.
            Decryption::Optional if self.is_serving => {
                Ok(agent.stored_key_or_defer(session, target, address, stored))
            }
            // The last fallback would run in another process, without this metadata. So the keys of
            // the other configurations have to be tried here, and an error cannot be kept for it.
            Decryption::Optional => agent
                .stored_key(session, target, address, stored)
                .or_else(|error| other_key(agent, self.resolved, stored).ok_or(error))
                .map(|found| Some(found.key)),
            Decryption::Required => agent
                .stored_key(session, target, address, stored)
                .map(|found| Some(found.key)),
        }
    }
}

fn key_pair(
    encryption: &Secret,
    decryption: Option<&Secret>,
    metadata: StoredMetadata,
) -> Response {
    Response::KeyPair {
        encryption: HexKey::new(encryption),
        decryption: decryption.map(HexKey::new),
        metadata,
    }
}

/// Keeps `stored` in the journal, newest first, as a candidate for the last fallback. Even without
/// metadata, this creates the caller's entry, which shows that the agent has served its directory.
pub(super) fn record_metadata(
    agent: &Agent,
    caller: &Caller,
    call: &Call,
    stored: Option<&StoredMetadata>,
) {
    let stored = stored.filter(|stored| !(stored.is_empty() && matches!(call.role, Role::Copy)));
    agent.journal.record(caller, |activity| {
        if let Some(stored) = stored {
            let event = EventKind::Stored(stored.clone());
            agent.journal.emit(caller, &call.target, event);

            let entry = (call.target.clone(), stored.clone());
            activity.stored.retain(|other| *other != entry);
            activity.stored.insert(0, entry);
            activity.stored.truncate(MAXIMUM_STORED);
        }
    });
}

/// Clears the cached failures that the user can fix at another prompt.
fn allow_prompts(session: &Session) {
    session.providers().teams.forget_failures();
    #[cfg(feature = "age")]
    keyhost_native::age::forget_failed_prompts();
    session.deferred.lock().retain(
        |_, (_, error)| !matches!(error, Error::Native { address, .. } if address.kind() == "age"),
    );
}

/// The key provider that encrypts a target. All modules of a command share one `TF_ENCRYPTION`,
/// so they can differ in their keys but not in the cipher or its associated data.
fn encrypting_provider(
    session: &Session,
    target: &TargetName,
    expected_aad: Option<&[u8]>,
) -> Result<Address> {
    let decision = session.providers().decide(target)?;
    let Key::Own(named) = decision.writer() else {
        return Err(failure(format!("the {target} has no method")));
    };

    match (&named.method, named.method.key_provider()) {
        (Method::AesGcm { aad, .. }, Some(address))
            if expected_aad.is_none_or(|expected| expected == aad) =>
        {
            Ok(address.clone())
        }
        _ => Err(failure(message!(
            "{} in {} differs in type or aad from the method that `keyhost exec` started with",
            named.address,
            shown_text::path(session.path()),
            help = "start `keyhost exec` in this module's directory and workspace",
            help = "{USE_SHIM}"
        ))),
    }
}
