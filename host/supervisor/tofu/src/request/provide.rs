//! Step 4 of a [call](super::call): provides the key, after the checks that need it.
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
use keyhost_keys::agent::protocol::{HexKey, Payload, Response};
use keyhost_keys::decision::Key;
use keyhost_keys::error::unit::USE_SHIM;
use keyhost_keys::error::{Error, Result, failure, plain_failure};
use keyhost_keys::permit::Permit;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::crypto::random;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use keyhost_secrets::threads::side_by_side;

use super::decrypt::{decrypt, untested_migration_key};
use crate::agent::Session;
use crate::agent::journal::EventKind;
use crate::agent::protocol::{Decryption, DecryptionKeys, Role};
use crate::agent::run::Starter;
use crate::agent::secrets::check_inherited;
use crate::rules::{KeyRequest, plan_location};

const READ_ONLY: &str = "keyhost started this command with read-only access to the state";

/// For [`Response::Plaintext`], this replaces the ciphertext in `payload` with the plaintext.
pub(super) fn respond(
    request: &KeyRequest<'_>,
    permit: &Permit<'_>,
    payload: &mut Payload,
) -> Result<Response> {
    let KeyRequest {
        agent, run, call, ..
    } = *request;

    // `tofu` encrypts with a target's first method. That is `Role::Encrypt` where it must not
    // write: for a state or plan with read-only access, and for an encrypted remote state.
    match call.role {
        Role::Encrypt if call.exceeds_access() => {
            agent
                .journal
                .record(&run.caller, |activity| activity.refusals.write = true);
            Err(failure(READ_ONLY))
        }
        Role::Encrypt => Err(failure(message!(
            "a terraform_remote_state reads a state that does not exist yet",
            cause = "tofu would create it, with a key that the state's own module cannot use",
            help = "apply that module first, or correct the data source's `workspace` and `config`"
        ))),
        Role::Decrypt => decrypt_payload(request, payload),
        _ => {
            let response = keys(request, permit)?;
            check_environment(request)?;
            Ok(response)
        }
    }
}

/// Runs once the response has read the secrets, but never after `tofu` may have changed a resource.
fn check_environment(request: &KeyRequest<'_>) -> Result<()> {
    let run = request.run;
    let is_early = request.stored.is_none() || !run.effects.stores_data();
    let is_users = request.is_served() && run.starter == Starter::User;

    match &run.caller.environment {
        Some(theirs) if is_early && is_users && request.call.target == TargetName::State => {
            check_inherited(request.agent, run.providers(), theirs)
        }
        _ => Ok(()),
    }
}

fn keys(request: &KeyRequest<'_>, permit: &Permit<'_>) -> Result<Response> {
    let session = &*request.run.session;
    let call = request.call;

    match &call.role {
        // A rewrite gives `Write` no decryption key, because `tofu` writes an unchanged state
        // only if a fallback has decrypted it. If the rewrite's agent has stopped, this process
        // lacks its variables, and so could derive a different key.
        Role::Write {
            decryption: Decryption::Never,
            ..
        } if !request.is_served() => Err(failure("the agent has stopped")),
        Role::Write {
            aad, decryption, ..
        } => {
            let address = encrypting_provider(session, &call.target, Some(aad))?;
            write(request, permit, &address, *decryption)
        }
        // Without a server, this process cannot know the metadata that `Write` returned.
        Role::Copy if request.is_served() => {
            let address = encrypting_provider(session, &call.target, None)?;
            let metadata = session.prepare_key(&address)?;
            Ok(key_pair(&unused_key()?, None, metadata))
        }
        // `TF_ENCRYPTION` names the providers of the configuration that it was generated from.
        // A module with another configuration is left to the last fallback.
        Role::Read { config, provider } if *config == session.identity().to_string_lossy() => {
            read(request, &provider.parse().map_err(plain_failure)?)
        }
        // Return a dummy decryption key, because `tofu` skips an external method that has none.
        Role::Record => read_only(Some(&unused_key()?)),
        // `Probe`, `Export` and the remaining `Copy` and `Read` calls get no key.
        _ => read_only(None),
    }
}

/// The key provider that encrypts a target. All modules of a command share one `TF_ENCRYPTION`,
/// so they can differ in their keys but not in the cipher or its associated data.
fn encrypting_provider(
    session: &Session,
    target: &TargetName,
    expected_aad: Option<&[u8]>,
) -> Result<Address> {
    let decision = session.providers().usual_decision(target)?;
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

/// Returns the key for new data and, if `tofu` is decrypting, the key of the stored data.
fn write(
    request: &KeyRequest<'_>,
    permit: &Permit<'_>,
    address: &Address,
    decryption: Decryption,
) -> Result<Response> {
    let KeyRequest {
        agent,
        run,
        call,
        stored,
        ..
    } = *request;
    let target = &call.target;

    // A shell under `exec` can run `tofu` many times, and each run starts with this request.
    // Forget earlier wrong passphrases, so that the new run can prompt again.
    if stored.is_none() && *target == TargetName::State && run.starter == Starter::User {
        allow_prompts(&run.session);
    }

    let new = || permit.session_key(address);
    let (new, old) = match stored {
        Some(_) => side_by_side(new, || decryption_key(request, address, decryption)),
        None => (new(), Ok(None)),
    };
    let new = new.inspect_err(|_| agent.suggest_workspace(&run.unit, &run.caller.command));
    // If both keys fail, the error is that of the stored data.
    let old = old?;
    let mut new = new?;

    // The state may move to this key from that of a fallback, a migration's method or a relative.
    // If only another configuration has unlocked this team key, the module could not read it.
    let has_fallback = run.providers().usual_decision(target)?.readers.len() > 1;
    let tries_relatives = call.keys != DecryptionKeys::Usual;
    let may_change_key = has_fallback || call.plaintext.is_migration || tries_relatives;
    if *target == TargetName::State && may_change_key {
        run.providers().require_own_access(address)?;
    }

    if *target == TargetName::Plan {
        plan_location::record(run, &mut new.metadata);
    }

    let event = EventKind::NewKey(new.metadata.clone());
    agent.journal.emit(&run.caller, target, event);
    let key = &new.keys.encryption_key;
    Ok(key_pair(key, old.as_ref(), new.metadata))
}

fn read(request: &KeyRequest<'_>, address: &Address) -> Result<Response> {
    let providers = request.run.providers();

    // This provider serves only as a member of a team key. A caller could send the member's
    // metadata from the key file, and the returned key would reveal the team's secret.
    if providers.teams().is_only_member(address) {
        return Ok(Response::Declined);
    }

    // The configuration may have lost this fallback since `TF_ENCRYPTION` was generated.
    // Without a decryption key, `tofu` goes on to the next one.
    let decision = providers.usual_decision(&request.call.target)?;
    if decision.own_providers().all(|own| own != address) {
        return read_only(None);
    }
    read_only(decryption_key(request, address, Decryption::Optional)?.as_ref())
}

/// The key of the stored data. `None` makes `tofu` try its next fallback, and an error stops it.
fn decryption_key(
    request: &KeyRequest<'_>,
    address: &Address,
    decryption: Decryption,
) -> Result<Option<Secret>> {
    let agent = request.agent;
    let session = &*request.run.session;
    let target = &request.call.target;
    let Some(stored) = request.stored else {
        return Ok(None);
    };

    match decryption {
        Decryption::Never => Ok(None),
        // The agent keeps an error for the last fallback, which reports it if no key works.
        Decryption::Optional if request.is_served() => {
            Ok(agent.stored_key_or_defer(session, target, address, stored))
        }
        // The last fallback would run in another process, without this metadata. So the keys of
        // the other configurations have to be tried here, and an error cannot be kept for it.
        Decryption::Optional => agent
            .stored_key(session, target, address, stored)
            .or_else(|error| {
                untested_migration_key(agent, request.run, request.call, stored).ok_or(error)
            })
            .map(|found| Some(found.key)),
        Decryption::Required => agent
            .stored_key(session, target, address, stored)
            .map(|found| Some(found.key)),
    }
}

/// `tofu` requires an encryption key even from a provider that never encrypts. Nobody can recover
/// this one, so it may go to no method that could write.
pub(super) fn unused_key() -> Result<Secret> {
    Ok(Secret::new(random::bytes(32).map_err(failure)?))
}

/// The response of a provider that never encrypts.
pub(super) fn read_only(decryption: Option<&Secret>) -> Result<Response> {
    Ok(key_pair(&unused_key()?, decryption, StoredMetadata::new()))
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

/// Clears the cached failures that the user can fix at another prompt.
fn allow_prompts(session: &Session) {
    session.providers().teams().forget_failures();
    #[cfg(feature = "age")]
    keyhost_native::age::forget_failed_prompts();
    session.deferred.lock().retain(
        |_, (_, error)| !matches!(error, Error::Native { address, .. } if address.kind() == "age"),
    );
}

/// Replaces the ciphertext in `payload` with its plaintext.
fn decrypt_payload(request: &KeyRequest<'_>, payload: &mut Payload) -> Result<Response> {
    let KeyRequest { agent, call, .. } = *request;
    let caller = &request.run.caller;
    agent.watches.keep_ciphertext(caller, payload);
    let plaintext = decrypt(agent, request.run, call, payload)?;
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
