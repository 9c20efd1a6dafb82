//! Compares the unencrypted data that `TF_ENCRYPTION` allows with what a module's own configuration
//! allows. Like the [other checks](super::checks), this runs at `tofu`'s first key request.

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::target::TargetName;

use super::protocol::{Call, NewPlans, Plaintext, RemoteDefault};
use super::sessions::Agent;
use crate::error::Result;
use crate::opentofu::unit::UnitError;
use crate::opentofu::unit::caller::Caller;
use crate::opentofu::unit::resolver::Unit;
use crate::opentofu::unit::survey::Survey;

impl Agent {
    /// Refuses a unit, or warns, if `TF_ENCRYPTION` allows unencrypted data that the unit's own
    /// configuration does not. The two can differ because all units share one `TF_ENCRYPTION`.
    pub(super) fn check_plaintext(&self, unit: &Unit, caller: &Caller, call: &Call) -> Result<()> {
        let (session, allowed) = (self.session(&unit.loaded), &call.plaintext);
        let error = |rule: String| UnitError::Unencrypted {
            config: unit.loaded.path.clone(),
            rule,
            start: self.root().path().to_owned(),
        };
        for (name, is_allowed) in [
            (TargetName::State, allowed.states),
            (TargetName::Plan, allowed.plans),
        ] {
            if !is_allowed {
                continue;
            }
            let decision = session.providers().decide(&name)?;
            let error = |verb: &str| error(format!("{verb} the {name}"));
            if decision.enforced {
                return Err(error("enforces encryption of").into());
            }
            let is_written = || match name {
                TargetName::State => allowed.writes_states,
                _ => saves_unencrypted_plan(unit, caller, allowed),
            };
            if !decision.writer().is_plaintext() && is_written() {
                return Err(error("encrypts").into());
            }
            if !decision.accepts_plaintext() && !allowed.is_migration {
                if session.has_team() {
                    return Err(error("has a team key for").into());
                }
                self.warn_once(&error("encrypts").to_string());
            }
        }
        for name in self.unencrypted_sources(unit, call) {
            // An exception for one data source is never meant for another configuration's modules.
            let is_exception = !name.is_empty()
                && (self.root().config().targets())
                    .any(|it| it == TargetName::Remote(name.clone()));
            let decision = session.providers().decide(&TargetName::Remote(name))?;
            if !decision.accepts_plaintext() {
                let error = error("requires encrypted remote states".to_owned());
                if is_exception || session.has_team() || decision.team.is_some() {
                    return Err(error.into());
                }
                self.warn_once(&error.to_string());
            }
        }
        Ok(())
    }

    /// The module's remote states that `TF_ENCRYPTION` would read unencrypted, by the names of
    /// their targets.
    fn unencrypted_sources(&self, unit: &Unit, call: &Call) -> Vec<String> {
        let allowed = &call.plaintext;
        let named = allowed.sources.iter().filter(|(_, accepts)| **accepts);
        let mut names = Vec::from_iter(named.map(|(name, _)| name.clone()));
        if allowed.is_migration
            || names.is_empty() && allowed.remote_states == RemoteDefault::Encrypted
        {
            return Vec::new();
        }
        let module = Survey::of_module(&unit.site.working, self.environment());
        let uses_default = match allowed.remote_states {
            RemoteDefault::Encrypted => false,
            RemoteDefault::Unencrypted => true,
            RemoteDefault::Absent => !module.has_remote_default,
        };
        let has_all_sources = call.role.lists_sources(&call.target);
        if uses_default && has_all_sources {
            names.extend(unit.loaded.config.targets().filter_map(|name| match name {
                TargetName::Remote(name) if !allowed.sources.contains_key(&name) => Some(name),
                _ => None,
            }));
        }
        names.retain(|name| module.sources.contains(name));
        names.extend((uses_default && module.reads_remote_state).then(String::new));
        names
    }
}

/// Whether `tofu` would save a plan unencrypted. If the arguments of `tofu` are unknown, this
/// assumes that it saves a plan.
fn saves_unencrypted_plan(unit: &Unit, caller: &Caller, allowed: &Plaintext) -> bool {
    let is_encrypted_by_module = || {
        let methods = Outline::read(&unit.site.working, &Inputs::default()).plan;
        (methods.first()).is_some_and(|method| !method.starts_with("method.unencrypted."))
    };
    (caller.command.has("out") || caller.command.words().is_empty())
        && match allowed.new_plans {
            NewPlans::AsRequested => false,
            NewPlans::Unencrypted => true,
            NewPlans::Absent => !is_encrypted_by_module(),
        }
}
