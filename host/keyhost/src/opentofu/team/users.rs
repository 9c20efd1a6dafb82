//! Determines which modules can have a state that is encrypted with a given team key.

use std::path::Path;

use keyhost_config::target::TargetName;

use super::TeamKey;
use crate::keys::key_provider::team::TeamBlock;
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
        if self.is_used_by(&own, in_any_variant) {
            return Use::Direct;
        }
        let (resolver, source) = (&agent.resolver, canonical(unit.site.source()));
        let mut others = resolver.predecessors(&resolver.lookup, unit).into_iter();
        let is_in_parent = others.any(|other| {
            other.variant.identity != own.identity()
                && source.starts_with(directory_of(&other.variant.identity))
                && self.is_used_by(&agent.session(&other), in_any_variant)
        });
        let is_enforced = (own.config().target(&TargetName::State)).is_ok_and(|it| it.enforced);
        match (is_in_parent, is_enforced || own.has_team()) {
            (false, _) => Use::None,
            (true, true) => Use::OnRequest,
            (true, false) => Use::Direct,
        }
    }

    pub(super) fn has_path(&self, path: &Path) -> bool {
        path.canonicalize().ok() == self.path().canonicalize().ok()
    }

    /// Whether a configuration decrypts states with this key file. Returns `true` if that is
    /// unknown.
    fn is_used_by(&self, session: &Session, in_any_variant: bool) -> bool {
        let (providers, config) = (session.providers(), session.config());
        let Ok(target) = config.target(&TargetName::State) else {
            return config.has_target(&TargetName::State);
        };
        let mut teams =
            (target.methods.iter()).filter_map(|named| providers.blocks.team_of_method(named));
        teams.any(|team| {
            in_any_variant && config.varying_attributes(&team).contains(&"file")
                || TeamBlock::evaluate(&providers.blocks, &team)
                    .map_or(true, |it| self.has_path(&it.path))
        })
    }
}
