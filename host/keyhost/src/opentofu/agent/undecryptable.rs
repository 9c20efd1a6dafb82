//! Says why no key decrypts some data, and chooses the advice from the causes.

use keyhost_config::lookup::relative_to;
use keyhost_config::target::TargetName;
use keyhost_config::template::quote;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::shown_text::sanitize;

use super::dispatch::Resolved;
use super::protocol::Keys;
use super::session::Session;
use crate::error::Error;
use crate::keys::key_provider::metadata::{MetadataError, StoredMetadata};
use crate::keys::key_provider::team::copies::KeptCopy;
use crate::keys::key_provider::team::error::TeamError;
use crate::keys::key_provider::team::file::KeyFile;
use crate::keys::key_provider::team::metadata::GenerationRef;
use crate::opentofu::unit::caller::canonical;
use crate::opentofu::unit::error::shown;

/// An attempt to decrypt in which every key failed.
pub(super) struct Undecryptable<'a> {
    pub(super) resolved: &'a Resolved<'a>,
    pub(super) session: &'a Session,
    /// The metadata that may belong to the data.
    pub(super) candidates: &'a [StoredMetadata],
    /// Each error, after a prefix that names the method.
    pub(super) causes: Vec<(String, Error)>,
    /// Whether a parent configuration has a key that was not tried.
    pub(super) excludes_parent: bool,
}

impl Undecryptable<'_> {
    /// Adds the causes and the advice to `summary`.
    pub(super) fn describe(&self, summary: Message) -> Message {
        let causes = self.causes.iter();
        let mut message =
            summary.causes(causes.map(|(prefix, error)| message!("{prefix}", then = error)));
        if self.causes.is_empty() {
            message =
                message.cause("it has no metadata under the names that this configuration uses");
        }
        let call = self.resolved.call;
        match &call.target {
            _ if call.keys == Keys::Recovery => {
                message.or_help(Some("use the private key of one of its recovery keys"))
            }
            TargetName::Remote(name) if name.is_empty() => self.for_unnamed_source(message),
            TargetName::Remote(_) => self.for_named_source(message),
            TargetName::Plan => message.or_help(Some("create the plan again")),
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

    /// For a `terraform_remote_state` that has no method of its own.
    fn for_unnamed_source(&self, message: Message) -> Message {
        let is_named = |name| matches!(name, TargetName::Remote(it) if !it.is_empty());
        let has_team_key = (self.candidates.iter()).any(|it| GenerationRef::of(it).is_some());
        let help = if self.session.config().targets().any(is_named) {
            "no `remote_state_data_source` applied; give the block the data source's exact name, such as `NAME[0]` or `MODULE.NAME`, and if it has that name, start `keyhost exec` in the module's directory"
        } else if has_team_key {
            "if the other module has another key, declare that here, and give the data source its method in `remote_state_data_sources`; otherwise update your checkout"
        } else {
            "add the method of the other module to `remote_state_data_sources`"
        };
        match self.has_other_key() {
            true => message.without_help().help(help),
            false => message.or_help(Some(help)),
        }
    }

    /// For a `terraform_remote_state` whose `remote_state_data_source` block applied.
    fn for_named_source(&self, message: Message) -> Message {
        // `tofu` never shows keyhost the metadata of its built-in key providers.
        message.or_help(Some(match self.causes.is_empty() {
            true => "if OpenTofu's own key provider encrypted it, move that provider, its method and the `remote_state_data_source` block to the reading module's `encryption` block; otherwise set `encrypted_metadata_alias` to the address of the other module's provider",
            false => "check the passphrase or key of the method in its `remote_state_data_source` block",
        }))
    }

    fn for_state(&self, message: Message) -> Message {
        if let Some(moved) = self.has_other_key().then(|| self.other_team()).flatten() {
            return message.without_help().cause(&moved);
        }
        if let Some(advice) = self.lost_conversion() {
            return message.without_help().help(advice);
        }
        let message = message.or_help(Some(match self.causes.is_empty() {
            true => "run once with `--migrate-from opentofu` if OpenTofu encrypted it with the same settings, or with `--migrate-from method.TYPE.NAME` for a method of the module",
            false => "check the passphrase or key; if it was changed, add the old method as a fallback, or run `keyhost rekey --migrate-from method.TYPE.NAME` for a method of the module",
        }));
        if !self.excludes_parent || self.resolved.call.keys != Keys::Usual {
            return message;
        }
        let reason = match self.session.has_team() {
            true => "has a team key",
            false => "is enforced",
        };
        message.help(format!(
            "the state {reason}, so no parent's key was tried; to allow that once, pass `--migrate-from parent`"
        ))
    }

    /// The advice if the configuration has no team key, and the state's key file survives as a copy.
    fn lost_conversion(&self) -> Option<String> {
        let generation = self.candidates.iter().find_map(GenerationRef::of);
        let generation = generation.filter(|_| !self.session.has_team())?;
        let copy = KeptCopy::with(&generation).filter(|it| it.has_lost(&generation))?;
        Some(format!(
            "the state has a team key, so update your checkout; if that key was never committed, run `keyhost team convert`, then `{}`",
            copy.restore_command(&self.session.path().with_extension("team"))
        ))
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
        let (tree, module) = (
            self.resolved.lookup.tree(),
            self.resolved.unit.site.source(),
        );
        // The key files above the module are its own, or those that `--migrate-from parent` tries.
        let listings = (tree.listings.iter()).filter(|it| !module.starts_with(&it.path));
        let file = listings
            .flat_map(|it| it.files.iter().map(|name| it.path.join(name)))
            .filter(|path| path.extension().is_some_and(|it| it == "team") && path.is_file())
            .find(|path| KeyFile::read(path).is_ok_and(|it| it.contents.has(&generation)))?;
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
