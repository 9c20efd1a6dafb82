//! Determines which modules can have a state that is encrypted with a given team key.

use std::path::Path;

use keyhost_config::target::{NamedMethod, TargetName};

use super::TeamKey;
use crate::keys::key_provider::team::TeamBlock;
use crate::keys::migration::{Migration, OtherMethod};
use crate::opentofu::agent::{Agent, Session};
use crate::opentofu::unit::caller::{canonical, directory_of};
use crate::opentofu::unit::resolver::Unit;

/// How a module's configurations relate to a key file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Use {
    /// The key file decrypts the module's states without `--migrate-from parent`, through the
    /// module's own configuration or that of a parent directory.
    Direct,
    /// Only the configuration of a parent directory has the key file, and the module uses that key
    /// only with `--migrate-from parent`.
    OnRequest,
    None,
}

impl TeamKey<'_> {
    /// How a unit uses this key file. With `in_any_variant`, a `file` attribute that depends on the
    /// workspace or a variable counts as a use, because another value could select this file.
    pub(super) fn use_by(&self, agent: &Agent, unit: &Unit, in_any_variant: bool) -> Use {
        let own = agent.session(&unit.loaded);
        let is_used = |session: &Session, methods: &[NamedMethod]| {
            methods
                .iter()
                .any(|named| self.is_used_by(session, named, in_any_variant))
        };
        // An invalid configuration might use the file.
        let decision = own.providers().decide(&TargetName::State);
        if decision.map_or(true, |it| is_used(&own, &Vec::from_iter(it.own().cloned()))) {
            return Use::Direct;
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
            Use::Direct
        } else if is_used_with(Migration::From(OtherMethod::Parent)) {
            Use::OnRequest
        } else {
            Use::None
        }
    }

    pub(super) fn has_path(&self, path: &Path) -> bool {
        path.canonicalize().ok() == self.path().canonicalize().ok()
    }

    /// Whether a method takes its keys from this key file. Returns `true` if that is unknown.
    fn is_used_by(&self, session: &Session, named: &NamedMethod, in_any_variant: bool) -> bool {
        let (blocks, config) = (&session.providers().blocks, session.config());
        blocks.team_of_method(named).is_some_and(|team| {
            in_any_variant && config.varying_attributes(&team).contains(&"file")
                || TeamBlock::evaluate(blocks, &team).map_or(true, |it| self.has_path(&it.path))
        })
    }
}
