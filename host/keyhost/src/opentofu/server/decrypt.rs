//! Decrypts data for the external method that keyhost adds to a target, usually as its last
//! fallback.
//!
//! `tofu` tries one key per metadata name, so on its own it cannot read data after a method was
//! renamed, or try a second configuration. It passes the ciphertext here instead, and rewrites a
//! state that was decrypted this way with the next apply.
//!
//! An external method gets no metadata. The *candidates* for it are what `tofu` has sent to the key
//! providers before, and the metadata in a local state file. The agent keeps them in its journal.
//! [`decrypt`] tries these in order, each with every candidate:
//!
//! 1. The methods of the module's own configuration.
//! 2. Those of the [relatives] that `--migrate-from` admits, such as a parent directory's.
//! 3. The module's current files, if the state was replaced while `tofu` ran.
//!
//! If all fail, [`undecryptable`] explains why.

mod undecryptable;

use std::path::Path;
use std::sync::Arc;

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;

use super::call::ResolvedCall;
use super::provide::record_metadata;
use crate::error::{Error, Result};
use crate::keys::decision::Decision;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::output::DecryptionKey;
use crate::keys::method;
use crate::opentofu::agent::journal::EventKind;
use crate::opentofu::agent::protocol::{AllowedPlaintext, Call, DecryptionKeys, Role};
use crate::opentofu::agent::relatives::{self, has_parent_key, lent_methods};
use crate::opentofu::agent::{Agent, Session};
use crate::opentofu::state_resolution::resolver::{Unit, module_suffix, state_metadata};
use crate::paths::shown;
use undecryptable::{Cause, Undecryptable};

/// Decrypts a module's local state with the keys that the agent would try for `tofu`.
pub(crate) fn decrypt_local(
    agent: &Agent,
    directory: &Path,
    workspace: &str,
    data: &mut Vec<u8>,
) -> Result<Secret> {
    let call = Call {
        lookup: agent.options.lookup,
        target: TargetName::State,
        role: Role::Decrypt,
        plaintext: AllowedPlaintext::default(),
        keys: DecryptionKeys::Usual,
        is_rekey: false,
        expected: None,
    };

    let caller = agent.caller(directory).in_workspace(workspace);
    let resolved = ResolvedCall {
        call: &call,
        caller: &caller,
        lookup: &agent.resolver.lookup,
        unit: agent.resolve(&caller)?,
    };
    decrypt(agent, &resolved, data)
}

/// Decrypts `data` with the first key that works. A failed attempt leaves `data` unchanged.
pub(super) fn decrypt(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    data: &mut Vec<u8>,
) -> Result<Secret> {
    let ResolvedCall {
        call, caller, unit, ..
    } = resolved;
    let session = &agent.session(&unit.loaded);
    if call.target == TargetName::State {
        // `tofu` never passes the metadata of its built-in key providers to an external
        // provider, so read that metadata from the local state file.
        let stored = state_metadata(unit, &caller.command);
        record_metadata(agent, caller, call, stored.as_ref());
    }
    let candidates = agent
        .journal
        .record(caller, |activity| activity.candidates(&call.target));

    // The other configurations are loaded only if the module's own keys fail.
    let own = session.providers().decide(&call.target);
    let methods: Vec<_> = own.iter().flat_map(Decision::own).collect();
    let mut causes = match try_methods(agent, session, &methods, call, &candidates, data) {
        Ok((position, plaintext)) => {
            let is_primary = position == 0;
            report_success(agent, resolved, session, methods[position], is_primary);
            return Ok(plaintext);
        }
        Err(causes) => causes,
    };
    if let Err(error) = own {
        let prefix = String::new();
        let error = error.into();
        causes.push(Cause { prefix, error });
    }

    for (other, methods) in &relatives(agent, resolved)? {
        let methods = Vec::from_iter(methods);
        match try_methods(agent, other, &methods, call, &candidates, data) {
            Ok((position, plaintext)) => {
                report_success(agent, resolved, other, methods[position], false);
                return Ok(plaintext);
            }
            Err(more) => {
                let relative = shown_text::path(other.path());
                for mut cause in more {
                    cause.prefix = format!("{relative}: {}", cause.prefix);
                    causes.push(cause);
                }
            }
        }
    }

    if let Some(plaintext) = decrypt_replaced_state(agent, resolved, &candidates, data) {
        return Ok(plaintext);
    }

    let attempt = Undecryptable {
        resolved,
        session,
        candidates: &candidates,
        causes,
        could_try_parent: call.keys == DecryptionKeys::Usual
            && has_parent_key(agent, resolved.lookup, unit),
    };
    Err(attempt.report(agent))
}

/// Decrypts with the current files, if a `rekey` has replaced a local state during a write with
/// `-lock=false`. `tofu` reads the state again, only for its backup, and silently skips the write
/// if that fails. So the user gets a warning in either case.
fn decrypt_replaced_state(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    candidates: &[StoredMetadata],
    data: &mut Vec<u8>,
) -> Option<Secret> {
    let ResolvedCall {
        call,
        caller,
        lookup,
        unit,
    } = resolved;
    let is_unlocked_write = call.target == TargetName::State
        && unit.site.backend.is_local()
        && caller.command.writes_without_lock();
    if !is_unlocked_write {
        return None;
    }

    // A `run` has what the agent saw when this `tofu` started, including `unit`. Without one,
    // keyhost cannot tell whether the state was replaced, and `key_check` has warned in advance.
    let run = agent.running.of(caller)?;
    if run.first_metadata == state_metadata(unit, &caller.command) {
        return None;
    }

    let current = agent
        .resolver
        .resolve_site(lookup, unit.site.clone(), &unit.workspace);
    let plaintext = current.ok().and_then(|current| {
        let session = agent.session(&current.loaded);
        let decision = session.providers().decide(&call.target).ok()?;
        let methods = Vec::from_iter(decision.own());
        let (_, plaintext) = try_methods(agent, &session, &methods, call, candidates, data).ok()?;
        Some(plaintext)
    });

    let subject = subject(unit, &call.target);
    agent.warn_about_key(&match plaintext {
        Some(_) => message!(
            "{subject} was re-encrypted while tofu ran, and tofu saves it with the earlier key",
            help = "run `keyhost rekey` again; if that key has been retired meanwhile, add --allow-retired"
        ),
        None => message!(
            "tofu may not have saved {subject}",
            cause = "it was re-encrypted while tofu ran, and with -lock=false, tofu skips a write if it cannot decrypt the state again",
            help = "run `keyhost exec -- tofu plan`, and import each resource that it would create a second time"
        ),
    });
    plaintext
}

/// `is_current` says whether `named`, a method of `source`, is the module's first method.
fn report_success(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    source: &Session,
    named: &NamedMethod,
    is_current: bool,
) {
    let ResolvedCall {
        call, caller, unit, ..
    } = resolved;

    let target = &call.target;
    let method = &named.address;
    let text = format!(
        "{method} of {} decrypted the {target}",
        shown(source.path())
    );
    let log = &source.providers().blocks.components.log;
    log.decision(&shown(unit.site.source()), &text);

    let event = EventKind::Decrypted {
        method: named.address.clone(),
        config: source.path().to_owned(),
        is_current,
    };
    agent.journal.emit(caller, &call.target, event);
}

/// Returns the first key that another configuration recovers from the `stored` metadata.
///
/// `provide` uses this if no server handles the calls. Each then has its own process, and the last
/// fallback's gets no metadata, so the key provider has to choose the key, untested. A passphrase
/// always yields one, even if wrong, and later configurations are then not tried.
pub(super) fn other_key(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
    stored: &StoredMetadata,
) -> Option<DecryptionKey> {
    let admitted = relatives(agent, resolved).ok()?;
    admitted.iter().find_map(|(other, methods)| {
        methods
            .iter()
            .filter_map(|named| named.method.key_provider())
            .find_map(|address| {
                agent
                    .stored_key(other, &resolved.call.target, address, stored)
                    .ok()
            })
    })
}

/// Tries each AES-GCM method with each candidate metadata, and returns the position of the one that
/// decrypts. AES-GCM authenticates the data, so trying a wrong key is harmless.
///
/// The error lists why each method failed with the first candidate, which the journal ranks as the
/// most likely one. Without candidates, the list is empty.
fn try_methods(
    agent: &Agent,
    session: &Session,
    methods: &[&NamedMethod],
    call: &Call,
    candidates: &[StoredMetadata],
    data: &mut Vec<u8>,
) -> std::result::Result<(usize, Secret), Vec<Cause>> {
    let ciphers = || {
        methods
            .iter()
            .enumerate()
            .filter(|(_, named)| matches!(named.method, Method::AesGcm { .. }))
    };

    let mut causes = Vec::new();
    for stored in candidates {
        let find = |address: &Address| match call.keys {
            DecryptionKeys::Recovery if !session.providers().has_recovery_identity() => {
                Err(Error::Recovery("no recovery identity was given".to_owned()))
            }
            // A recovery drill must use only the recovery identity. Unlike `stored_key`,
            // `decryption_key` does not fall back from it to the key provider.
            DecryptionKeys::Recovery => session.providers().decryption_key(address, stored),
            _ => agent.stored_key(session, &call.target, address, stored),
        };
        for (position, named) in ciphers() {
            match method::open(session.config(), &named.method, data, &find) {
                Ok(plaintext) => return Ok((position, plaintext)),
                Err(error) => causes.push(Cause {
                    prefix: format!("{}: ", named.address),
                    error,
                }),
            }
        }
    }

    causes.truncate(ciphers().count());
    Err(causes)
}

/// The other configurations that may read the data, each with its methods.
fn relatives(
    agent: &Agent,
    resolved: &ResolvedCall<'_>,
) -> Result<Vec<(Arc<Session>, Vec<NamedMethod>)>> {
    let ResolvedCall { call, unit, .. } = resolved;
    // Only decryption with this location's own key proves that a saved plan belongs to it.
    if unit.may_use_other_location(resolved.caller) {
        return Ok(Vec::new());
    }

    let mut found = Vec::new();
    for loaded in relatives::admitted(agent, resolved.lookup, unit, &call.keys)? {
        let session = agent.session(&loaded);
        let methods = lent_methods(&session, &call.target);
        found.push((session, methods));
    }
    Ok(found)
}

fn subject(unit: &Unit, target: &TargetName) -> String {
    kind_of_data(target) + &module_suffix(unit)
}

fn kind_of_data(target: &TargetName) -> String {
    match target {
        TargetName::Remote(_) => "a terraform_remote_state".to_owned(),
        other => format!("the {other}"),
    }
}
