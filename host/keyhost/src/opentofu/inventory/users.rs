//! Determines which modules can have a state that is encrypted with a given team key.

use std::path::Path;

use keyhost_config::target::{NamedMethod, TargetName};

use super::{Entry, Inventory, Skipped, Verdict};
use crate::error::Result;
use crate::keys::key_provider::team::TeamBlock;
use crate::keys::migration::{Migration, OtherMethod};
use crate::opentofu::agent::{Agent, Session};
use crate::opentofu::unit::caller::{canonical, directory_of};
use crate::opentofu::unit::resolver::Unit;

/// How a module's configurations relate to a key file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Use {
    /// The module's own configuration has the key file, or might have it.
    Own,
    /// A parent directory's configuration has it, and decrypts the module's states without
    /// `--migrate-from parent`.
    Inherited,
    /// Only the configuration of a parent directory has the key file, and the module uses that key
    /// only with `--migrate-from parent`.
    OnRequest,
    /// `TF_ENCRYPTION` has replaced the configuration's settings, which might have the key file.
    Unseen,
    None,
}

impl Inventory<'_> {
    /// How any workspace of an entry uses a key file.
    pub(crate) fn use_of(&mut self, entry: &Entry, file: KeyFile<'_>) -> Use {
        let mut find = || -> Result<Use> {
            let (server, unit) = match &entry.verdict {
                Verdict::Covered(location) => (location.server, self.resolve(location)?),
                _ => {
                    let server = self.server(&entry.directory)?;
                    let agent = self.servers[server].agent();
                    (server, agent.resolve(&agent.caller(&entry.directory))?)
                }
            };
            let (agent, config) = (self.servers[server].agent(), &unit.loaded.config);
            let is_fixed = matches!(entry.verdict, Verdict::Covered(_))
                // A gap is about another location, which may have any of the module's keys.
                && entry.gaps.is_empty()
                && config.depends_on_location()
                && !config.depends_on_workspace();
            Ok(file.use_by(agent, &unit, !is_fixed))
        };
        find().unwrap_or(Use::Own)
    }

    pub(super) fn skip_other_keys(&mut self, entries: &mut [Entry]) {
        let Some(path) = self.key_file.clone() else {
            return;
        };
        for entry in entries {
            let is_skipped = matches!(entry.verdict, Verdict::Skipped(_)) && entry.gaps.is_empty();
            if !is_skipped && self.use_of(entry, KeyFile::at(&path)) != Use::Own {
                entry.verdict = Verdict::Skipped(Skipped::OtherKey);
                entry.gaps.clear();
            }
        }
    }
}

/// The team key file that a command works on.
#[derive(Clone, Copy)]
pub(crate) struct KeyFile<'a> {
    pub(crate) path: &'a Path,
    /// The identity of a configuration that the command edits too. The edit affects all users of
    /// that configuration, so they count whichever key file it selects for them.
    pub(crate) edited: Option<&'a Path>,
}

impl<'a> KeyFile<'a> {
    pub(super) fn at(path: &'a Path) -> Self {
        Self { path, edited: None }
    }

    /// How a unit uses this key file. With `in_any_variant`, a `file` attribute that depends on the
    /// workspace or a variable counts as a use, because another value could select this file.
    pub(crate) fn use_by(self, agent: &Agent, unit: &Unit, in_any_variant: bool) -> Use {
        let own = agent.session(&unit.loaded);
        let is_used = |session: &Session, methods: &[NamedMethod]| {
            self.edited == Some(session.identity())
                || methods
                    .iter()
                    .any(|named| self.is_used_by(session, named, in_any_variant))
        };
        // An invalid configuration might use the file.
        let decision = own.providers().decide(&TargetName::State);
        if decision.map_or(true, |it| is_used(&own, &Vec::from_iter(it.own().cloned()))) {
            return Use::Own;
        }
        if unit.loaded.config.is_overridden() {
            return Use::Unseen;
        }
        let (resolver, source) = (&agent.resolver, canonical(unit.site.source()));
        let mut parents = resolver.predecessors(&resolver.lookup, unit);
        parents.retain(|other| {
            let identity = &other.variant.identity;
            identity != own.identity() && source.starts_with(directory_of(identity))
        });
        let is_used_with = |migration: Migration| {
            let found =
                agent.relatives_among(&parents, unit, &TargetName::State, &migration, false);
            (found.admitted.iter()).any(|(session, methods)| is_used(session, methods))
        };
        if is_used_with(Migration::None) {
            Use::Inherited
        } else if is_used_with(Migration::From(OtherMethod::Parent)) {
            Use::OnRequest
        } else {
            Use::None
        }
    }

    pub(crate) fn has_path(self, path: &Path) -> bool {
        path.canonicalize().ok() == self.path.canonicalize().ok()
    }

    /// Whether a method takes its keys from this key file. Returns `true` if that is unknown.
    fn is_used_by(self, session: &Session, named: &NamedMethod, in_any_variant: bool) -> bool {
        let (blocks, config) = (&session.providers().blocks, session.config());
        blocks.team_of_method(named).is_some_and(|team| {
            in_any_variant && config.varying_attributes(&team).contains(&"file")
                || TeamBlock::evaluate(blocks, &team).map_or(true, |it| self.has_path(&it.path))
        })
    }
}
