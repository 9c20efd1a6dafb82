//! What all modules of a command have in common, because they share one `TF_ENCRYPTION`.

use std::collections::BTreeSet;

use keyhost_config::target::TargetName;

use super::invocation::{Invocation, Mode};
use super::targets::Target;
use crate::keys::migration::Migration;
use crate::opentofu::agent::protocol::{NewPlans, Plaintext, RemoteDefault};
use crate::opentofu::agent::sessions::Agent;
use crate::opentofu::unit::survey::Survey;

/// Each target takes about 700 bytes, and Linux limits an environment variable to 128 KiB.
const MAXIMUM_OTHER_SOURCES: usize = 100;

/// The data sources that only other configurations name. `tofu` tells the agent which data source
/// it is reading only if that has a target of its own, so a wrapper needs one for each of them.
pub(super) fn other_sources(
    agent: &Agent,
    invocation: &Invocation,
    survey: &Survey,
    targets: &[Target],
) -> BTreeSet<String> {
    let has = |name: &TargetName| targets.iter().any(|target| target.name == *name);
    if invocation.mode != Mode::Wrapper || !has(&TargetName::Remote(String::new())) {
        return BTreeSet::new();
    }
    let all = [agent.resolver.all(), agent.resolver.hidden()].concat();
    let names = all.iter().flat_map(|loaded| loaded.config.targets());
    let names = names
        .filter(|name| !has(name))
        .filter_map(|name| match name {
            // The new target would replace the one in a module's own `encryption` block.
            TargetName::Remote(name) if !survey.foreign_sources.contains(&name) => Some(name),
            _ => None,
        });
    // Those that a module below the starting configuration uses come first.
    let ranked = BTreeSet::from_iter(names.map(|name| (!survey.sources.contains(&name), name)));
    (ranked
        .into_iter()
        .take(MAXIMUM_OTHER_SOURCES)
        .map(|(_, name)| name))
    .collect()
}

/// Describes the unencrypted data that `tofu` accepts with these targets.
pub(super) fn plaintext(
    migration: &Migration,
    writes_states: bool,
    invocation: &Invocation,
    targets: &[Target],
    other_sources: &BTreeSet<String>,
) -> Plaintext {
    let find = |name: TargetName| targets.iter().find(|target| target.name == name);
    let (state, plan) = (find(TargetName::State), find(TargetName::Plan));
    let default = find(TargetName::Remote(String::new()));
    let is_leaving = matches!(migration, Migration::To(_));
    let own_sources = targets.iter().filter_map(|target| match &target.name {
        TargetName::Remote(name) if !name.is_empty() => Some((name, Some(target))),
        _ => None,
    });
    let sources = own_sources.chain(other_sources.iter().map(|name| (name, default)));
    Plaintext {
        states: state.is_none_or(Target::accepts_plaintext),
        plans: plan.is_none_or(Target::accepts_plaintext),
        remote_states: match default {
            Some(default) if default.accepts_plaintext() => RemoteDefault::Unencrypted,
            None if invocation.mode == Mode::Wrapper => RemoteDefault::Absent,
            _ => RemoteDefault::Encrypted,
        },
        sources: sources
            .map(|(name, target)| (name.clone(), target.is_some_and(Target::accepts_plaintext)))
            .collect(),
        is_migration: migration.adds_method(),
        writes_states,
        new_plans: match plan {
            _ if is_leaving => NewPlans::AsRequested,
            Some(target) if target.writes_plaintext() => NewPlans::Unencrypted,
            Some(_) => NewPlans::AsRequested,
            None => NewPlans::Absent,
        },
    }
}
