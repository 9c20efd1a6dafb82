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
use super::request::Resolved;
use crate::error::{Error, Result, failure, plain_failure};
use crate::keys::cache::lock;
use crate::keys::decision::Key;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::team::require_own_access;
use crate::opentofu::agent::journal::EventKind;
use crate::opentofu::agent::protocol::{Call, Decryption, HexKey, Keys, Response, Role};
use crate::opentofu::agent::readers::{check_readers, check_saved_plan, warn_about_readers};
use crate::opentofu::agent::{Agent, Session};
use crate::opentofu::unit::caller::Caller;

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
    let is_serving = agent.socket.get().is_some();
    if let Role::Write {
        aad, written_keys, ..
    } = &call.role
    {
        let address = encrypting_provider(session, &call.target, Some(aad))?;
        check_backend(agent, unit)?;
        agent.check_given_secrets(session, &address)?;
        if let Some((own, _)) = written_keys.split_at_checked(1) {
            // If the agent is not serving on a socket, `Role::Copy` providers return no
            // metadata, so the state gets only this provider's own entry.
            let keys = if is_serving { written_keys } else { own };
            check_own_block(unit, &address, Some(keys))?;
        }
    }
    record_metadata(agent, caller, call, stored.as_ref());
    if let Some(stored) = &stored {
        check_readers(agent, unit, caller, call, stored)?;
        if call.needs_backup && !stored.is_empty() {
            unit.site.backend.back_up_local_state(&unit.workspace)?;
        }
    }
    let target = &call.target;
    let decryption_key = |address: &Address, decryption| match (&stored, decryption) {
        (None, _) | (_, Decryption::Never) => Ok(None),
        (Some(stored), Decryption::Optional) if is_serving => {
            Ok(agent.stored_key_or_defer(session, target, address, stored))
        }
        (Some(stored), Decryption::Optional) => agent
            .stored_key(session, target, address, stored)
            .or_else(|error| other_key(agent, resolved, stored).ok_or(error))
            .map(|found| Some(found.key)),
        (Some(stored), Decryption::Required) => agent
            .stored_key(session, target, address, stored)
            .map(|found| Some(found.key)),
    };
    // `tofu` requires an encryption key even from a provider that never encrypts.
    let unused = Secret::new(random::bytes(32).map_err(failure)?);
    let (encryption, decryption, metadata) = match &call.role {
        // `Decryption::Never` means that an agent is rewriting the state, but that agent has
        // stopped. This process lacks the agent's variables, so it could derive a different
        // key.
        Role::Write {
            decryption: Decryption::Never,
            ..
        } if !is_serving => {
            return Err(failure("the agent has stopped"));
        }
        Role::Write { decryption, .. } => {
            // A shell under `exec` can run `tofu` many times. Forget earlier wrong passphrases,
            // so that each new run can prompt again.
            if stored.is_none() && call.target == TargetName::State && !call.is_rekey {
                allow_prompts(session);
            }
            let address = encrypting_provider(session, &call.target, None)?;
            let new = || agent.encryption_key(session, &address);
            let (new, old) = match stored {
                Some(_) => side_by_side(new, || decryption_key(&address, *decryption)),
                None => (new(), Ok(None)),
            };
            let new = new.inspect_err(|_| agent.suggest_workspace(unit, &caller.command));
            let old = old?;
            let new = new?;
            let has_other_readers = session.keys_for(target)?.readers.len() > 1
                || call.plaintext.is_migration
                || call.keys == Keys::WithParents;
            if *target == TargetName::State && has_other_readers {
                require_own_access(session.providers(), &address)?;
            }
            if unit.may_use_other_location(caller) {
                check_saved_plan(session.providers(), target, stored.as_ref(), &new.metadata)?;
            }
            if let (Some(stored), TargetName::State) = (&stored, &call.target)
                && !matches!(decryption, Decryption::Never)
            {
                warn_about_readers(agent, unit, stored, &new.metadata);
            }
            agent.journal.emit(
                caller,
                &call.target,
                EventKind::NewKey(new.metadata.clone()),
            );
            (new.keys.encryption_key, old, new.metadata)
        }
        // The metadata can be copied only while the agent's server is running. Without it, each
        // provider runs in its own process, which cannot know the metadata that the encrypting
        // provider returned.
        Role::Copy if is_serving => {
            let address = encrypting_provider(session, &call.target, None)?;
            (
                unused,
                None,
                agent.encryption_key(session, &address)?.metadata,
            )
        }
        Role::Read { config, provider } if config == session.identity() => {
            let address = provider.parse().map_err(plain_failure)?;
            if session.providers().is_only_member(&address) {
                return Ok(Response::Declined);
            }
            // The configuration may have lost this fallback since `TF_ENCRYPTION` was generated.
            let is_reader = session
                .keys_for(target)?
                .own_providers()
                .any(|it| *it == address);
            let decryption = if is_reader {
                Decryption::Optional
            } else {
                Decryption::Never
            };
            (
                unused,
                decryption_key(&address, decryption)?,
                StoredMetadata::new(),
            )
        }
        // Return a dummy decryption key, because `tofu` skips an external method that has none.
        Role::Record => (unused.clone(), Some(unused), StoredMetadata::new()),
        _ => (unused, None, StoredMetadata::new()),
    };
    Ok(Response::KeyPair {
        encryption: HexKey::new(&encryption),
        decryption: decryption.as_ref().map(HexKey::new),
        metadata,
    })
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
    expected_aad: Option<&Vec<u8>>,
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
            help = "start `keyhost exec` in this module's directory and workspace"
        ))),
    }
}
