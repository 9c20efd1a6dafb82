//! Responds to the external key providers of the generated `TF_ENCRYPTION`.

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::crypto::random;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use keyhost_secrets::threads::side_by_side;

use super::checks::{check_backend, check_own_block};
use super::decrypt::other_key;
use super::plan_location;
use super::request::Resolved;
use crate::error::unit::USE_SHIM;
use crate::error::{Error, Result, failure, plain_failure};
use crate::keys::decision::Key;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::team::require_own_access;
use crate::mutex::lock;
use crate::opentofu::agent::journal::EventKind;
use crate::opentofu::agent::protocol::{Call, Decryption, HexKey, Keys, Response, Role};
use crate::opentofu::agent::readers::{check_readers, check_saved_plan, warn_about_readers};
use crate::opentofu::agent::{Agent, Session};
use crate::opentofu::state_resolution::caller::Caller;

/// How many sets of stored metadata are kept per directory and workspace. One is not enough,
/// because `tofu` reads remote states in parallel.
const MAXIMUM_STORED: usize = 64;

pub(super) fn provide(
    agent: &Agent,
    resolved: &Resolved<'_>,
    stored: Option<StoredMetadata>,
) -> Result<Response> {
    let Resolved {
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
        check_readers(agent, unit, caller, call, stored)?;
        if call.needs_backup && !stored.is_empty() {
            unit.site.backend.back_up_local_state(&unit.workspace)?;
        }
    }

    request.respond()
}

/// A call of one external key provider.
struct KeyRequest<'a> {
    agent: &'a Agent,
    resolved: &'a Resolved<'a>,
    session: &'a Session,
    /// The metadata of the data that `tofu` is about to decrypt.
    stored: Option<&'a StoredMetadata>,
    /// Whether the agent has a socket, and so sees all calls of this `tofu`.
    is_serving: bool,
}

impl KeyRequest<'_> {
    /// The checks of [`Role::Write`] that need no key.
    fn check_write(&self, aad: &[u8], written_keys: &[String]) -> Result<()> {
        let Self {
            agent,
            session,
            is_serving,
            ..
        } = *self;
        let Resolved { call, unit, .. } = self.resolved;

        let address = encrypting_provider(session, &call.target, Some(aad))?;
        check_backend(agent, unit)?;
        agent.check_given_secrets(session, &address)?;

        if let Some((own, _)) = written_keys.split_at_checked(1) {
            // If the agent is not serving on a socket, `Role::Copy` providers return no
            // metadata, so the state gets only this provider's own entry.
            let keys = if is_serving { written_keys } else { own };
            check_own_block(unit, &address, Some(keys))?;
        }
        Ok(())
    }

    fn respond(&self) -> Result<Response> {
        let Self {
            agent,
            session,
            is_serving,
            ..
        } = *self;
        let call = self.resolved.call;
        // `tofu` requires an encryption key even from a provider that never encrypts. Nobody can
        // recover this one, so `encryption::writer` gives it to no method that could write.
        let unused = Secret::new(random::bytes(32).map_err(failure)?);

        match &call.role {
            // Only an agent that rewrites a state asks for `Decryption::Never`. If it has stopped,
            // this process lacks its variables, and so could derive a different key.
            Role::Write {
                decryption: Decryption::Never,
                ..
            } if !is_serving => Err(failure("the agent has stopped")),
            Role::Write { decryption, .. } => self.write(*decryption),
            // The metadata can be copied only while the agent's server is running. Without it, each
            // provider runs in its own process, which cannot know the metadata that the encrypting
            // provider returned.
            Role::Copy if is_serving => {
                let address = encrypting_provider(session, &call.target, None)?;
                let metadata = agent.encryption_key(session, &address)?.metadata;
                Ok(key_pair(&unused, None, metadata))
            }
            Role::Read { config, provider } if config == session.identity() => {
                self.read(provider, &unused)
            }
            // Return a dummy decryption key, because `tofu` skips an external method that has none.
            Role::Record => Ok(key_pair(&unused, Some(&unused), StoredMetadata::new())),
            _ => Ok(key_pair(&unused, None, StoredMetadata::new())),
        }
    }

    /// Responds to [`Role::Write`].
    fn write(&self, decryption: Decryption) -> Result<Response> {
        let Self {
            agent,
            session,
            stored,
            ..
        } = *self;
        let Resolved {
            call, caller, unit, ..
        } = self.resolved;

        // A shell under `exec` can run `tofu` many times. Forget earlier wrong passphrases,
        // so that each new run can prompt again.
        if stored.is_none() && call.target == TargetName::State && !call.is_rekey {
            allow_prompts(session);
        }

        let address = encrypting_provider(session, &call.target, None)?;
        let new = || agent.encryption_key(session, &address);
        let (new, old) = match stored {
            Some(_) => side_by_side(new, || self.decryption_key(&address, decryption)),
            None => (new(), Ok(None)),
        };
        let new = new.inspect_err(|_| agent.suggest_workspace(unit, &caller.command));
        let old = old?;
        let mut new = new?;

        self.check_new_key(&address, &new.metadata)?;
        if let Some(stored) = stored
            && call.target == TargetName::State
            && !matches!(decryption, Decryption::Never)
        {
            warn_about_readers(agent, unit, stored, &new.metadata);
        }

        if call.target == TargetName::Plan && caller.command.has("out") {
            let lookup = self.resolved.lookup;
            plan_location::record(session.providers(), lookup, &unit.site, &mut new.metadata);
        }

        agent.journal.emit(
            caller,
            &call.target,
            EventKind::NewKey(new.metadata.clone()),
        );
        Ok(key_pair(
            &new.keys.encryption_key,
            old.as_ref(),
            new.metadata,
        ))
    }

    /// The checks of [`Role::Write`] that follow once the `new` key exists.
    fn check_new_key(&self, address: &Address, new: &StoredMetadata) -> Result<()> {
        let Resolved {
            call, caller, unit, ..
        } = self.resolved;
        let session = self.session;
        let target = &call.target;

        let has_other_readers = session.keys_for(target)?.readers.len() > 1
            || call.plaintext.is_migration
            || call.keys == Keys::WithParents;
        if *target == TargetName::State && has_other_readers {
            require_own_access(session.providers(), address)?;
        }

        if unit.may_use_other_location(caller) {
            check_saved_plan(session.providers(), target, self.stored, new)?;
        }
        Ok(())
    }

    /// Responds to [`Role::Read`], with an `unused` encryption key.
    fn read(&self, provider: &str, unused: &Secret) -> Result<Response> {
        let session = self.session;
        let address = provider.parse().map_err(plain_failure)?;
        if session.providers().is_only_member(&address) {
            return Ok(Response::Declined);
        }

        // The configuration may have lost this fallback since `TF_ENCRYPTION` was generated.
        let is_reader = session
            .keys_for(&self.resolved.call.target)?
            .own_providers()
            .any(|own| *own == address);
        let decryption = if is_reader {
            Decryption::Optional
        } else {
            Decryption::Never
        };

        let key = self.decryption_key(&address, decryption)?;
        Ok(key_pair(unused, key.as_ref(), StoredMetadata::new()))
    }

    fn decryption_key(&self, address: &Address, decryption: Decryption) -> Result<Option<Secret>> {
        let Self {
            agent,
            resolved,
            session,
            ..
        } = *self;
        let target = &resolved.call.target;
        let Some(stored) = self.stored else {
            return Ok(None);
        };

        match decryption {
            Decryption::Never => Ok(None),
            Decryption::Optional if self.is_serving => {
                Ok(agent.stored_key_or_defer(session, target, address, stored))
            }
            Decryption::Optional => agent
                .stored_key(session, target, address, stored)
                .or_else(|error| other_key(agent, resolved, stored).ok_or(error))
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

pub(super) fn record_metadata(
    agent: &Agent,
    caller: &Caller,
    call: &Call,
    stored: Option<&StoredMetadata>,
) {
    let stored = stored.filter(|stored| !(stored.is_empty() && matches!(call.role, Role::Copy)));
    agent.journal.record(caller, |activity| {
        if let Some(stored) = stored {
            agent
                .journal
                .emit(caller, &call.target, EventKind::Stored(stored.clone()));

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
    lock(&session.deferred).retain(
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
    let decision = session.keys_for(target)?;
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
