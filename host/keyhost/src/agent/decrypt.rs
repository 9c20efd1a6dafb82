//! The last fallback of every target.
//!
//! `tofu` tries one key per metadata name, so on its own it cannot read data after a method was
//! renamed, or try a second configuration. It passes the ciphertext here instead, and rewrites a
//! state that was decrypted this way with the next apply.

use std::path::Path;
use std::sync::Arc;

use keyhost_config::lookup;
use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::{message, shown_text};

use super::event::EventKind;
use super::protocol::{Call, Caller, Plaintext, Role, failure};
use super::session::Session;
use super::sessions::Agent;
use crate::error::Result;
use crate::key_provider::metadata::StoredMetadata;
use crate::method;
use crate::tofu::local_state;

struct Decrypted {
    plaintext: Secret,
    method: String,
    is_primary: bool,
}

impl Agent {
    /// Decrypts the data of a module's local state as it would for `tofu`.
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
        };
        let caller = Caller::in_workspace(directory, workspace);
        self.decrypt(&self.nearest(&caller, call.lookup)?, &caller, &call, data)
    }

    pub(super) fn decrypt(
        &self,
        session: &Arc<Session>,
        caller: &Caller,
        call: &Call,
        data: &mut Vec<u8>,
    ) -> Result<Secret> {
        if call.target == TargetName::State {
            // `tofu` never shows an external provider the metadata of its built-in ones.
            self.remember(
                caller,
                call,
                local_state::metadata(caller.directory(), caller.workspace()).as_ref(),
            );
        }
        let candidates: Vec<_> = self.record(caller, |activity| {
            let stored = activity
                .stored
                .iter()
                .filter(|(target, _)| *target == call.target);
            stored.map(|(_, metadata)| metadata.clone()).collect()
        });
        let report = |source: &Arc<Session>, found: Decrypted| {
            let is_current = found.is_primary && Arc::ptr_eq(source, session);
            let (method, config) = (found.method, source.path().to_owned());
            self.emit(
                caller,
                &call.target,
                EventKind::Decrypted {
                    method,
                    config,
                    is_current,
                },
            );
            found.plaintext
        };
        let causes = match self.try_methods(session, &call.target, &candidates, data) {
            Ok(found) => return Ok(report(session, found)),
            Err(causes) => causes,
        };
        let (subject, config) = (
            subject(caller, &call.target),
            shown_text::path(session.path()),
        );
        for other in self.predecessors(caller, call.lookup) {
            if Arc::ptr_eq(&other, session) {
                continue;
            }
            if let Ok(found) = self.try_methods(&other, &call.target, &candidates, data) {
                if call.target == TargetName::State {
                    let owner = match other.identity == session.identity {
                        true if other.config().depends_on_workspace() => {
                            "another workspace".to_owned()
                        }
                        true => "an earlier secret".to_owned(),
                        false => shown_text::path(other.path()),
                    };
                    self.warn_once(&format!(
                        "{subject} was encrypted with the key of {owner}\nhelp: an apply re-encrypts it with its own key from {config}"
                    ));
                }
                return Ok(report(&other, found));
            }
        }
        let message = explain(&subject, &config, &call.target, &causes);
        self.record(caller, |activity| activity.failure = Some(message.clone()));
        self.emit(caller, &call.target, EventKind::Failed(message.clone()));
        Err(failure(message))
    }

    /// AES-GCM authenticates the data, so trying a wrong key is harmless. The error lists why each
    /// method failed with the newest metadata.
    fn try_methods(
        &self,
        session: &Session,
        target: &TargetName,
        candidates: &[StoredMetadata],
        data: &mut Vec<u8>,
    ) -> std::result::Result<Decrypted, Vec<String>> {
        let methods = methods(session, target).map_err(|error| vec![error.to_string()])?;
        let ciphers = || {
            methods
                .iter()
                .enumerate()
                .filter(|(_, named)| matches!(named.method, Method::AesGcm { .. }))
        };
        let mut causes = Vec::new();
        for stored in candidates {
            let find = |address: &Address| self.stored_key(session, address, stored);
            for (position, named) in ciphers() {
                match method::open(&named.method, data, &find) {
                    Ok(plaintext) => {
                        return Ok(Decrypted {
                            plaintext,
                            method: named.address.clone(),
                            is_primary: position == 0,
                        });
                    }
                    Err(error) => causes.push(format!("{}: {error}", named.address)),
                }
            }
        }
        causes.truncate(ciphers().count());
        Err(causes)
    }
}

fn methods(session: &Session, target: &TargetName) -> Result<Vec<NamedMethod>> {
    let config = session.config();
    let mut names = vec![session.target_or_state(target)];
    // The named data sources of a unit are not in `TF_ENCRYPTION`, so they arrive as the default.
    if *target == TargetName::Remote(String::new()) {
        names.extend(
            config
                .targets()
                .filter(|name| matches!(name, TargetName::Remote(_)) && name != target),
        );
    }
    let mut methods = Vec::new();
    for name in names {
        methods.extend(config.target(&name)?.methods);
    }
    Ok(methods)
}

fn subject(caller: &Caller, target: &TargetName) -> String {
    let kind = match target {
        TargetName::Remote(_) => "a terraform_remote_state".to_owned(),
        other => format!("the {other}"),
    };
    match lookup::relative(caller.directory()) {
        here if here.as_os_str().is_empty() => kind,
        there => format!("{kind} of {}", shown_text::path(&there)),
    }
}

fn explain(subject: &str, config: &str, target: &TargetName, causes: &[String]) -> String {
    let help = match (target, causes) {
        (TargetName::Remote(_), _) => {
            "add the method of the other module to `remote_state_data_sources`"
        }
        (TargetName::Plan, _) => "create the plan again",
        (_, []) => {
            "run once with `--migrate-from opentofu` if OpenTofu encrypted it with the same settings, or with `--migrate-from method.TYPE.NAME` for a method of the module"
        }
        _ => {
            "check the passphrase or key; if it was changed, add the old method as a fallback, or run `keyhost rekey --migrate-from method.TYPE.NAME` for a method of the module"
        }
    };
    let causes = match causes {
        [] => "it has no metadata under the names that this configuration uses".to_owned(),
        causes => causes.join("\n  "),
    };
    message::with_help(
        &format!("{config} cannot decrypt {subject}\n  {causes}"),
        Some(help),
    )
}
