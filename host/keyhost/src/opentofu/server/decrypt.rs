//! Decrypts data for the external method that keyhost adds to a target, usually as its last
//! fallback.
//!
//! `tofu` tries one key per metadata name, so on its own it cannot read data after a method was
//! renamed, or try a second configuration. It passes the ciphertext here instead, and rewrites a
//! state that was decrypted this way with the next apply.

use std::path::{Path, PathBuf};

use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::relative_to;
use keyhost_config::method::Method;
use keyhost_config::outline::{Outline, OwnMethod};
use keyhost_config::reference::Address;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_config::template::quote;
use keyhost_secrets::message::{Message, message, shell_word};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text::{self, sanitize};

use super::provide::record_metadata;
use super::request::Resolved;
use crate::error::{Error, Result, failure};
use crate::keys::decision::Decision;
use crate::keys::key_provider::metadata::{MetadataError, StoredMetadata, listed};
use crate::keys::key_provider::output::DecryptionKey;
use crate::keys::method;
use crate::keys::migration::{Migration, OtherMethod};
use crate::keys::overridden;
use crate::keys::team::copies::KeptCopy;
use crate::keys::team::error::TeamError;
use crate::keys::team::file::KeyFile;
use crate::keys::team::metadata::GenerationRef;
use crate::opentofu::agent::journal::EventKind;
use crate::opentofu::agent::protocol::{Call, Keys, Plaintext, Role};
use crate::opentofu::agent::relatives::{Relatives, relatives_among};
use crate::opentofu::agent::{Agent, Session};
use crate::opentofu::state_resolution::lookup::Origin;
use crate::opentofu::state_resolution::neighbour;
use crate::opentofu::state_resolution::resolver::{Unit, module_suffix, state_metadata};
use crate::paths::{canonical, shown};

/// The advice for an encrypted state whose configuration encrypts only plans.
pub(crate) const RESTORE_STATE_BLOCK: &str =
    "restore the configuration's `state` block, with the method that encrypted the state";

/// Decrypts the ciphertext of a module's local state, with the same keys that the agent would
/// try for `tofu`.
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
        plaintext: Plaintext::default(),
        keys: Keys::Usual,
        is_rekey: false,
        needs_backup: false,
        expected: None,
    };

    let caller = agent.caller(directory).in_workspace(workspace);
    let resolved = Resolved {
        call: &call,
        caller: &caller,
        lookup: &agent.resolver.lookup,
        unit: agent.resolve(&caller)?,
    };
    decrypt(agent, &resolved, data)
}

pub(super) fn decrypt(
    agent: &Agent,
    resolved: &Resolved<'_>,
    data: &mut Vec<u8>,
) -> Result<Secret> {
    let Resolved {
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

    // The module's own keys come first, so that the other configurations are loaded only if
    // those fail.
    let own = session.keys_for(&call.target);
    let methods: Vec<_> = own.iter().flat_map(Decision::own).collect();
    let mut causes = match try_methods(agent, session, &methods, call, &candidates, data) {
        Ok((position, plaintext)) => {
            report_success(agent, resolved, session, methods[position], position == 0);
            return Ok(plaintext);
        }
        Err(causes) => causes,
    };
    if let Err(error) = own {
        causes.push((String::new(), error));
    }

    let relatives = relatives(agent, resolved);
    for (other, methods) in &relatives.admitted {
        let methods = Vec::from_iter(methods);
        match try_methods(agent, other, &methods, call, &candidates, data) {
            Ok((position, plaintext)) => {
                warn_about_relative(agent, resolved, session, other);
                report_success(agent, resolved, other, methods[position], false);
                return Ok(plaintext);
            }
            Err(more) if call.keys == Keys::WithParents => {
                let parent = shown_text::path(other.path());
                for (method, error) in more {
                    causes.push((format!("{parent}: {method}"), error));
                }
            }
            Err(_) => {}
        }
    }

    if let Some(plaintext) = reread(agent, resolved, &candidates, data) {
        return Ok(plaintext);
    }

    let attempt = Undecryptable {
        resolved,
        session,
        candidates: &candidates,
        causes,
        excludes_parent: relatives.excludes_parent,
    };
    Err(attempt.report(agent))
}

/// Decrypts with the current files, if a local state was replaced during an unlocked write.
/// `tofu` reads the state again, only for its backup, and silently skips a write if that fails.
fn reread(
    agent: &Agent,
    resolved: &Resolved<'_>,
    candidates: &[StoredMetadata],
    data: &mut Vec<u8>,
) -> Option<Secret> {
    let Resolved {
        call,
        caller,
        lookup,
        unit,
    } = resolved;
    let is_unlocked_write = call.target == TargetName::State
        && unit.site.backend.is_local()
        && caller.command.writes_without_lock();
    if !is_unlocked_write
        || agent.running.of(caller)?.first_metadata == state_metadata(unit, &caller.command)
    {
        return None;
    }

    let current = agent
        .resolver
        .resolve_site(lookup, unit.site.clone(), &unit.workspace);
    let plaintext = current.ok().and_then(|current| {
        let session = agent.session(&current.loaded);
        let decision = session.keys_for(&call.target).ok()?;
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

/// Logs and records that a method of the configuration `source` has decrypted the data.
fn report_success(
    agent: &Agent,
    resolved: &Resolved<'_>,
    source: &Session,
    named: &NamedMethod,
    is_current: bool,
) {
    let Resolved {
        call, caller, unit, ..
    } = resolved;

    let target = &call.target;
    let method = &named.address;
    let text = format!(
        "{method} of {} decrypted the {target}",
        shown(source.path())
    );
    source
        .providers()
        .blocks
        .components
        .log
        .decision(&shown(unit.site.source()), &text);

    let event = EventKind::Decrypted {
        method: named.address.clone(),
        config: source.path().to_owned(),
        is_current,
    };
    agent.journal.emit(caller, &call.target, event);
}

/// Warns if a module's state has the key of `other`, instead of that of its own `session`.
fn warn_about_relative(agent: &Agent, resolved: &Resolved<'_>, session: &Session, other: &Session) {
    let Resolved { call, unit, .. } = resolved;
    // `rekey --migrate-from parent` reports the change itself.
    let is_moving = call.keys == Keys::WithParents && call.expected.is_some();
    if call.target != TargetName::State || unit.site.origin == Origin::Dependency || is_moving {
        return;
    }

    let subject = subject(unit, &call.target);
    let config = shown_text::path(session.path());
    let owner = if other.identity() != session.identity() {
        shown_text::path(other.path())
    } else if other.config().depends_on_workspace() {
        "another workspace".to_owned()
    } else if other.loaded().variant.variables != unit.loaded.variant.variables {
        "other values than those in its `var_files`".to_owned()
    } else {
        "an earlier secret".to_owned()
    };

    agent.warn(&message!(
        "{subject} was encrypted with the key of {owner}",
        help = "the next write re-encrypts it with its own key from {config}"
    ));
}

/// Returns the first key that another configuration recovers from the `stored` metadata.
///
/// This is for an agent that does not serve a socket. The last fallback, an external method,
/// then runs in a separate process that receives the ciphertext but no metadata, so the key
/// provider's process has to choose the key.
pub(super) fn other_key(
    agent: &Agent,
    resolved: &Resolved<'_>,
    stored: &StoredMetadata,
) -> Option<DecryptionKey> {
    let admitted = relatives(agent, resolved).admitted;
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

/// Tries each AES-GCM method with each candidate metadata, and returns the position of the one
/// that decrypts. AES-GCM authenticates the data, so trying a wrong key is harmless. The error
/// lists why each method failed with the newest metadata.
fn try_methods(
    agent: &Agent,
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
            _ => agent.stored_key(session, &call.target, address, stored),
        };
        for (position, named) in ciphers() {
            match method::open(session.config(), &named.method, data, &find) {
                Ok(plaintext) => return Ok((position, plaintext)),
                Err(error) => causes.push((format!("{}: ", named.address), error)),
            }
        }
    }

    causes.truncate(ciphers().count());
    Err(causes)
}

fn relatives(agent: &Agent, resolved: &Resolved<'_>) -> Relatives {
    let Resolved {
        call,
        caller,
        lookup,
        unit,
    } = resolved;
    let migration = match call.keys {
        Keys::WithParents => Migration::From(OtherMethod::Parent),
        Keys::Usual | Keys::Recovery => Migration::None,
    };

    let others = agent.resolver.predecessors(lookup, unit);
    let may_be_elsewhere = unit.may_use_other_location(caller);
    relatives_among(
        agent,
        &others,
        unit,
        &call.target,
        &migration,
        may_be_elsewhere,
    )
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

/// An attempt to decrypt in which every key failed.
struct Undecryptable<'a> {
    resolved: &'a Resolved<'a>,
    session: &'a Session,
    /// The metadata that may belong to the data.
    candidates: &'a [StoredMetadata],
    /// Each error, after a prefix that names the method.
    causes: Vec<(String, Error)>,
    /// Whether a parent configuration has a key that was not tried.
    excludes_parent: bool,
}

impl Undecryptable<'_> {
    /// Records the failure in the journal, and returns its error.
    fn report(&self, agent: &Agent) -> Error {
        let Resolved {
            call, caller, unit, ..
        } = self.resolved;
        let config = shown_text::path(self.session.path());
        let summary = message!("{config} cannot decrypt {}", kind_of_data(&call.target));
        let message = self.describe(summary.at(&module_suffix(unit)));

        agent
            .journal
            .record(caller, |activity| activity.failure = Some(message.clone()));
        agent
            .journal
            .emit(caller, &call.target, EventKind::Failed(message.to_string()));
        failure(message)
    }

    /// Adds the causes and the advice to `summary`.
    fn describe(&self, summary: Message) -> Message {
        let mut message = summary.causes(
            self.causes
                .iter()
                .map(|(prefix, error)| message!("{prefix}", then = error)),
        );
        if self.causes.is_empty() {
            message =
                message.cause("it has no metadata under the names that this configuration uses");
        }

        let help = self
            .causes
            .iter()
            .find_map(|(_, error)| error.provider_help());
        let message = message.or_help(help);

        let call = self.resolved.call;
        match &call.target {
            _ if call.keys == Keys::Recovery => {
                message.or_help(Some("use the private key of one of its recovery keys"))
            }
            // `tofu` never shows keyhost the metadata of its built-in key providers.
            TargetName::Remote(_) if self.causes.is_empty() => message
                .help("if the other module has moved from OpenTofu's own encryption to keyhost, run `keyhost rekey --migrate-from opentofu DIRECTORY` on it")
                .help("if it does not use keyhost, put its key provider, its method and a `remote_state_data_source` block in the reading module's `encryption` block"),
            TargetName::Remote(name) if name.is_empty() => self.for_unnamed_source(message),
            TargetName::Remote(_) => self.for_named_source(message),
            TargetName::Plan => self.for_plan(message),
            _ => self.for_state(message),
        }
    }

    /// Whether every cause says that the data has another key, and none that a key is unavailable.
    fn has_other_key(&self) -> bool {
        self.causes.iter().all(|(_, error)| {
            matches!(
                error,
                Error::Method(_)
                    | Error::Metadata {
                        cause: MetadataError::Missing { .. },
                        ..
                    }
                    | Error::Team(
                        TeamError::UnknownGeneration { .. } | TeamError::NewerGeneration { .. }
                    )
            )
        })
    }

    /// Whether a cause explains the failure without another key, as a retired generation, a
    /// variable without a value or an expired login does.
    fn has_known_cause(&self) -> bool {
        self.causes.iter().any(|(_, error)| match error {
            Error::Team(
                TeamError::UnknownGeneration { .. } | TeamError::NewerGeneration { .. },
            ) => false,
            Error::Team(_) | Error::Config(_) => true,
            other => other.needs_login(),
        })
    }

    /// Whether the data has no metadata of any configured key provider.
    fn lacks_own_metadata(&self) -> bool {
        self.causes.iter().all(|(_, error)| {
            matches!(
                error,
                Error::Metadata {
                    cause: MetadataError::Missing { .. },
                    ..
                }
            )
        })
    }

    /// For a `terraform_remote_state` that has no method of its own.
    fn for_unnamed_source(&self, message: Message) -> Message {
        let is_named = |name| matches!(name, TargetName::Remote(label) if !label.is_empty());
        let has_team_key = self
            .candidates
            .iter()
            .any(|stored| GenerationRef::of(stored).is_some());
        let help = if self.session.config().targets().any(is_named) {
            "no `remote_state_data_source` applied; give the block the data source's exact name, such as `NAME[0]` or `MODULE.NAME`, and if it has that name, start `keyhost exec` in the module's directory"
        } else if has_team_key {
            "if the other module has another key, declare it here, set its `encrypted_metadata_alias` to the other provider's address, and give the data source its method in `remote_state_data_sources`; otherwise update your checkout"
        } else {
            "check the passphrase or key; if the other module has another key, declare it here, set its `encrypted_metadata_alias` to the other provider's address, and give the data source its method in `remote_state_data_sources`"
        };

        if self.has_other_key() {
            message.without_help().help(help)
        } else {
            message.or_help(Some(help))
        }
    }

    /// For a `terraform_remote_state` whose `remote_state_data_source` block applied.
    fn for_named_source(&self, message: Message) -> Message {
        if let [(_, Error::Metadata { .. })] = self.causes[..]
            && self.has_other_key()
        {
            return message.without_help().help("in that method's key provider, set `encrypted_metadata_alias` to the name that was found");
        }
        message.or_help(Some(
            "check the passphrase or key of the method in its `remote_state_data_source` block",
        ))
    }

    fn for_plan(&self, message: Message) -> Message {
        let message = message.or_help(Some("create the plan again"));
        if !self.session.config().depends_on_workspace() || self.has_known_cause() {
            return message;
        }

        let workspace = sanitize(&self.resolved.unit.workspace);
        let first = message
            .clone()
            .without_help()
            .cause(&format!(
                "keyhost tried the key of the workspace {workspace}"
            ))
            .help("if the plan is for another workspace, set TF_WORKSPACE to that one");
        message.advice().iter().fold(first, Message::help)
    }

    fn for_state(&self, message: Message) -> Message {
        let Resolved { lookup, unit, .. } = self.resolved;
        if overridden::check(self.session.providers()).is_err() {
            return message.without_help().help(overridden::UNSET);
        }
        if self.lacks_own_metadata() && neighbour::is_neighbouring_site(lookup, &unit.site) {
            return message
                .without_help()
                .help(neighbour::advice(unit.site.source()));
        }

        if self.has_other_key()
            && let Some(moved) = self.other_team()
        {
            return message.without_help().cause(&moved);
        }
        if self.has_other_key()
            && let Some(moved) = self.parent_team()
        {
            return message.without_help().cause(&moved);
        }
        if let Some(advice) = self.lost_conversion() {
            return message.without_help().help(advice);
        }

        let module_method = self
            .module_method()
            .filter(|_| self.lacks_own_metadata())
            .map(|method| {
                message!(
                    "the module's own `encryption` block uses {}",
                    sanitize(&method)
                )
            });
        let message = message.causes(&module_method);

        let is_migration = self.resolved.call.plaintext.is_migration;
        let message = if is_migration && self.lacks_own_metadata() {
            self.for_migration().causes(module_method)
        } else if is_migration {
            message.or_help(Some(
                "check the passphrase or key; if it was changed, add the old method as a fallback",
            ))
        } else if !self.session.config().has_target(&TargetName::State) {
            message.or_help(Some(RESTORE_STATE_BLOCK))
        } else if self.causes.is_empty() {
            message.or_help(Some("run `keyhost rekey --migrate-from opentofu` if OpenTofu encrypted it with the same settings, or `keyhost rekey --migrate-from method.TYPE.NAME` for a method of the module"))
        } else {
            self.for_wrong_key(message)
        };

        let is_outdated = self
            .causes
            .iter()
            .any(|(_, error)| matches!(error, Error::Team(TeamError::NewerGeneration { .. })));
        if !self.could_try_parent() || self.has_known_cause() || is_outdated {
            return message;
        }

        let reason = if self.session.has_team() {
            "has a team key"
        } else {
            "is enforced"
        };
        message.help(format!(
            "the state {reason}, so no parent's key was tried; to allow that once, pass `--migrate-from parent`"
        ))
    }

    /// For a state whose causes may have no advice of their own.
    fn for_wrong_key(&self, message: Message) -> Message {
        if !message.advice().is_empty() {
            return message;
        }
        let message = message.help("check the passphrase or key; if it was changed, add the old method as a fallback, or run `keyhost rekey --migrate-from method.TYPE.NAME` for a method of the module");

        // A method that got a key cannot tell whether that key is wrong or the data is damaged.
        let has_tried_key = self
            .causes
            .iter()
            .any(|(_, error)| matches!(error, Error::Method(_)));
        if !has_tried_key {
            return message;
        }
        message.help(
            "if whoever last wrote the state cannot decrypt it either, it may be damaged; see docs/guide/recovery.md#a-damaged-state",
        )
    }

    /// For a state that has yet to be migrated. That it lacks keyhost's metadata explains nothing.
    fn for_migration(&self) -> Message {
        let providers = self
            .candidates
            .iter()
            .find(|stored| !stored.is_empty())
            .map(|stored| Vec::from_iter(stored.keys().cloned()))
            .map(|names| format!("it was encrypted with {}", listed(&names)));

        message!(
            "the migration's method cannot decrypt the state",
            causes = providers,
            help = "check the old passphrase or key, and that `--migrate-from method.TYPE.NAME` names the method that encrypted the state",
            help = "if the state was written under `keyhost exec`, copy that method and its key provider into keyhost.hcl as a fallback, unset TF_ENCRYPTION, and rekey without the option"
        )
        .at(&module_suffix(&self.resolved.unit))
    }

    /// The state's method in a block that Terragrunt has generated, where the user does not see it.
    fn module_method(&self) -> Option<String> {
        let site = &self.resolved.unit.site;
        if site.working == site.source() {
            return None;
        }

        let outline = Outline::read(&site.working, &Inputs::default());
        let is_foreign = outline.targets.iter().any(|(name, methods)| {
            *name == TargetName::State && methods.first() == Some(&OwnMethod::Other)
        });
        outline.state.into_iter().next().filter(|_| is_foreign)
    }

    /// The advice if the configuration has no team key, and the state's key file survives as a copy.
    fn lost_conversion(&self) -> Option<String> {
        let generation = self.candidates.iter().find_map(GenerationRef::of)?;
        if self.session.has_team() {
            return None;
        }

        let copy = KeptCopy::with(&generation).filter(|copy| copy.has_lost(&generation))?;
        Some(format!(
            "the state has a team key, so update your checkout; if that key was never committed, run `keyhost team convert`, then `{}`",
            copy.restore_command(&self.session.path().with_extension("team"))
        ))
    }

    /// Whether `--migrate-from parent` would try another key.
    fn could_try_parent(&self) -> bool {
        self.excludes_parent && self.resolved.call.keys == Keys::Usual
    }

    /// Like [`Self::other_team`], for the key file of a parent directory.
    fn parent_team(&self) -> Option<Message> {
        if !self.could_try_parent() {
            return None;
        }

        let generation = self.candidates.iter().find_map(GenerationRef::of)?;
        let above = self.session.identity().parent()?.parent()?;
        let file = self.file_with(&generation, |directory| above.starts_with(directory))?;
        Some(message!(
            "{} has that generation",
            shown(&file),
            help = "if you moved the module or gave it its own key, run `keyhost rekey --migrate-from parent {}`",
            shell_word(&shown(self.resolved.unit.site.source()))
        ))
    }

    /// A `*.team` file in the selected directories of the repository that lists a generation.
    fn file_with(
        &self,
        generation: &GenerationRef,
        is_selected: impl Fn(&Path) -> bool,
    ) -> Option<PathBuf> {
        let tree = self.resolved.lookup.tree();
        tree.key_files()
            .filter(|path| path.parent().is_some_and(&is_selected))
            .find(|path| KeyFile::read(path).is_ok_and(|file| file.contents.has(generation)))
    }

    /// Names a key file elsewhere in the repository that lists the state's generation. Neither is
    /// authenticated, so this serves only as advice.
    fn other_team(&self) -> Option<Message> {
        let (alias, generation) = self.candidates.iter().flatten().find_map(|(key, text)| {
            Some((
                key,
                GenerationRef::of(&[(key.clone(), text.clone())].into())?,
            ))
        })?;

        let module = self.resolved.unit.site.source();
        // The key files above the module are its own, or those that `--migrate-from parent` tries.
        let file = self.file_with(&generation, |directory| !module.starts_with(directory))?;

        let from_config = relative_to(&canonical(self.session.path().parent()?), &file);
        let literal = |text: &str| quote(&sanitize(text));
        Some(message!(
            "{} has that generation",
            shown(&file),
            help = "if you moved the module, add a `key_provider \"team\"` block with `file = {}` and `encrypted_metadata_alias = {}`, and make its method the state's fallback until you have run `keyhost rekey`",
            literal(&from_config.to_string_lossy()),
            literal(alias)
        ))
    }
}
