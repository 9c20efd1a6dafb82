//! Decrypts data for the external method that keyhost adds to a target, usually as its last
//! fallback.
//!
//! `tofu` tries one key per metadata name, so on its own it cannot read data after a method was
//! renamed, or try a second configuration. It passes the ciphertext here instead, and rewrites a
//! state that was decrypted this way with the next apply.

use std::path::Path;

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;

use super::dispatch::Resolved;
use super::event::EventKind;
use super::protocol::{Call, Keys, Plaintext, Role};
use super::provide::{local_metadata, module_suffix};
use super::session::Session;
use super::sessions::Agent;
use super::undecryptable::Undecryptable;
use crate::error::{Error, Result, failure};
use crate::keys::decision::Decision;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::output::DecryptionKey;
use crate::keys::method;
use crate::opentofu::unit::error::shown;
use crate::opentofu::unit::lookup::Origin;
use crate::opentofu::unit::resolver::Unit;

impl Agent {
    /// Decrypts the ciphertext of a module's local state, with the same keys that the agent would
    /// try for `tofu`.
    pub(crate) fn decrypt_local(
        &self,
        directory: &Path,
        workspace: &str,
        data: &mut Vec<u8>,
    ) -> Result<Secret> {
        let call = Call {
            lookup: self.options.lookup,
            target: TargetName::State,
            role: Role::Decrypt,
            plaintext: Plaintext::default(),
            keys: Keys::Usual,
            is_rekey: false,
            needs_backup: false,
            expected: None,
        };
        let caller = self.caller(directory).in_workspace(workspace);
        let resolved = Resolved {
            call: &call,
            caller: &caller,
            lookup: &self.resolver.lookup,
            unit: self.resolve(&caller)?,
        };
        self.decrypt(&resolved, data)
    }

    pub(super) fn decrypt(&self, resolved: &Resolved<'_>, data: &mut Vec<u8>) -> Result<Secret> {
        let Resolved {
            call, caller, unit, ..
        } = resolved;
        let session = &self.session(&unit.loaded);
        if call.target == TargetName::State {
            // `tofu` never passes the metadata of its built-in key providers to an external
            // provider, so read that metadata from the local state file.
            self.record_metadata(caller, call, local_metadata(unit).as_ref());
        }
        let candidates = self.record(caller, |activity| activity.candidates(&call.target));
        let report = |source: &Session, named: &NamedMethod, is_current: bool| {
            let (target, method) = (&call.target, &named.address);
            let text = format!(
                "{method} of {} decrypted the {target}",
                shown(source.path())
            );
            (source.providers().blocks.components.log).decision(&shown(unit.site.source()), &text);
            let event = EventKind::Decrypted {
                method: named.address.clone(),
                config: source.path().to_owned(),
                is_current,
            };
            self.emit(caller, &call.target, event);
        };
        // The module's own keys come first, so that the other configurations are loaded only if
        // those fail.
        let own = session.keys_for(&call.target);
        let methods = Vec::from_iter(own.iter().flat_map(Decision::own));
        let mut causes = match self.try_methods(session, &methods, call, &candidates, data) {
            Ok((position, plaintext)) => {
                report(session, methods[position], position == 0);
                return Ok(plaintext);
            }
            Err(causes) => causes,
        };
        causes.extend(own.err().map(|error| (String::new(), error)));
        let (subject, config) = (
            subject(unit, &call.target),
            shown_text::path(session.path()),
        );
        let relatives = self.relatives(resolved);
        for (other, methods) in &relatives.admitted {
            let methods = Vec::from_iter(methods);
            let (position, plaintext) =
                match self.try_methods(other, &methods, call, &candidates, data) {
                    Ok(found) => found,
                    Err(more) => {
                        let parent = shown_text::path(other.path());
                        let more = more.into_iter().filter(|_| call.keys == Keys::WithParents);
                        causes.extend(
                            more.map(|(method, error)| (format!("{parent}: {method}"), error)),
                        );
                        continue;
                    }
                };
            if call.target == TargetName::State && unit.site.origin != Origin::Dependency {
                let owner = match other.identity() == session.identity() {
                    true if other.config().depends_on_workspace() => "another workspace".to_owned(),
                    true => "an earlier secret".to_owned(),
                    false => shown_text::path(other.path()),
                };
                self.warn_once(
                    &message!(
                        "{subject} was encrypted with the key of {owner}",
                        help = "an apply re-encrypts it with its own key from {config}"
                    )
                    .to_string(),
                );
            }
            report(other, methods[position], false);
            return Ok(plaintext);
        }
        let attempt = Undecryptable {
            resolved,
            session,
            candidates: &candidates,
            causes,
            excludes_parent: relatives.excludes_parent,
        };
        let message = attempt.describe(message!("{config} cannot decrypt {subject}"));
        self.record(caller, |activity| activity.failure = Some(message.clone()));
        self.emit(caller, &call.target, EventKind::Failed(message.to_string()));
        Err(failure(message))
    }

    /// Returns the first key that another configuration recovers from the `stored` metadata.
    ///
    /// This is for an agent that does not serve a socket. The last fallback, an external method,
    /// then runs in a separate process that receives the ciphertext but no metadata, so the key
    /// provider's process has to choose the key.
    pub(super) fn other_key(
        &self,
        resolved: &Resolved<'_>,
        stored: &StoredMetadata,
    ) -> Option<DecryptionKey> {
        let admitted = self.relatives(resolved).admitted;
        admitted.iter().find_map(|(other, methods)| {
            let mut addresses = methods.iter().filter_map(|it| it.method.key_provider());
            addresses.find_map(|address| {
                self.stored_key(other, &resolved.call.target, address, stored)
                    .ok()
            })
        })
    }

    /// Tries each AES-GCM method with each candidate metadata, and returns the position of the one
    /// that decrypts. AES-GCM authenticates the data, so trying a wrong key is harmless. The error
    /// lists why each method failed with the newest metadata.
    fn try_methods(
        &self,
        session: &Session,
        methods: &[&NamedMethod],
        call: &Call,
        candidates: &[StoredMetadata],
        data: &mut Vec<u8>,
    ) -> std::result::Result<(usize, Secret), Vec<(String, Error)>> {
        let ciphers = || {
            methods
                .iter()
                .enumerate()
                .filter(|(_, named)| matches!(named.method, Method::AesGcm { .. }))
        };
        let mut causes = Vec::new();
        for stored in candidates {
            let find = |address: &Address| match call.keys {
                Keys::Recovery if !session.providers().has_recovery_identity() => {
                    Err(Error::Recovery("no recovery identity was given".to_owned()))
                }
                // Unlike `shared_decryption_key`, `decryption_key` does not fall back from the
                // recovery identity to the key provider.
                Keys::Recovery => session.providers().decryption_key(address, stored),
                _ => self.stored_key(session, &call.target, address, stored),
            };
            for (position, named) in ciphers() {
                match method::open(&named.method, data, &find) {
                    Ok(plaintext) => return Ok((position, plaintext)),
                    Err(error) => causes.push((format!("{}: ", named.address), error)),
                }
            }
        }
        causes.truncate(ciphers().count());
        Err(causes)
    }
}

fn subject(unit: &Unit, target: &TargetName) -> String {
    let kind = match target {
        TargetName::Remote(_) => "a terraform_remote_state".to_owned(),
        other => format!("the {other}"),
    };
    kind + &module_suffix(unit)
}
