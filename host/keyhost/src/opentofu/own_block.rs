//! Compares a module's own `encryption` block with the keys of its configuration.
//!
//! Plain `tofu` follows the committed block, so a stale one keeps accepting what the configuration
//! no longer does.

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::{Outline, OwnMethod};
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;

use super::agent::Agent;
use super::unit::resolver::Unit;
use super::unit::survey::Survey;
use crate::keys::decision::{Circumstances, Key, decide};
use crate::keys::key_provider::KeyProviders;
use crate::keys::migration::Migration;
use crate::keys::state::fallbacks;

/// Describes how a module's own block undermines the team key of its state, if it does.
pub(super) fn problem(agent: &Agent, unit: &Unit) -> Option<String> {
    let session = agent.session(&unit.loaded);
    if !session.has_team() {
        return None;
    }
    let outline = Outline::read(&unit.site.working, &Inputs::default());
    let mut targets = outline.targets.clone();
    let state = methods_of(&outline, &TargetName::State);
    if state.is_some_and(|methods| methods.first() != Some(&OwnMethod::Undeclared)) {
        let module = Survey::of_module(&unit.site.working, agent.environment());
        targets.extend(defaulted_sources(&outline, &module, unit));
    } else {
        // The module runs under `exec`, so its block is not a generated one. As in the
        // configuration, the first method of a remote state is then the user's choice.
        for (name, methods) in &mut targets {
            if matches!(name, TargetName::Remote(_)) && !methods.is_empty() {
                methods.remove(0);
            }
        }
    }
    let is_stale = |(name, methods): &&(TargetName, Vec<OwnMethod>)| {
        let is_accepted = |method| match is_accepted(session.providers(), name, method) {
            Some(is_accepted) => is_accepted,
            // keyhost cannot judge a key that the configuration lacks. Another module's state may
            // need one, but a fallback of keyhost's is left over from a deleted provider.
            None if !matches!(name, TargetName::Remote(_)) => false,
            None => *method == OwnMethod::Other || Some(method) == methods.first(),
        };
        !methods.iter().all(is_accepted)
    };
    let (name, _) = targets.iter().find(is_stale)?;
    Some(format!(
        "the module's own `encryption` block accepts {} from outside the team\n\
         help: delete that block, or regenerate it with `keyhost init --print hcl`",
        fallbacks::data_of(name)
    ))
}

fn methods_of<'a>(outline: &'a Outline, name: &TargetName) -> Option<&'a [OwnMethod]> {
    let found = outline.targets.iter().find(|(other, _)| other == name);
    found.map(|(_, methods)| &methods[..])
}

/// The module's data sources for which the block has no target of their own, with the methods that
/// `tofu` uses instead.
fn defaulted_sources(
    outline: &Outline,
    module: &Survey,
    unit: &Unit,
) -> Vec<(TargetName, Vec<OwnMethod>)> {
    let default = TargetName::Remote(String::new());
    let methods = methods_of(outline, &default).unwrap_or(&[OwnMethod::Unencrypted]);
    let is_defaulted = |name: &TargetName| {
        matches!(name, TargetName::Remote(source) if module.sources.contains(source))
            && methods_of(outline, name).is_none()
    };
    let mut names = Vec::from_iter(unit.loaded.config.targets().filter(is_defaulted));
    let named = outline.targets.iter().map(|(name, _)| name).chain(&names);
    if !module.sources.are_all_in(named) {
        names.push(default);
    }
    names
        .into_iter()
        .map(|name| (name, methods.to_vec()))
        .collect()
}

/// Whether a method of the block reads only what the configuration is meant to read, or `None` if
/// its key is not in the configuration. Forgeable fallbacks do not count, because they are about to
/// be removed.
fn is_accepted(
    providers: &KeyProviders<'_>,
    name: &TargetName,
    method: &OwnMethod,
) -> Option<bool> {
    let provider = match method {
        OwnMethod::Undeclared => return Some(true),
        OwnMethod::Unencrypted => None,
        OwnMethod::Keyhost(text) => {
            let address: Address = text.parse().ok()?;
            Some(
                providers
                    .config
                    .addresses(address.plugin())
                    .find(|it| **it == address)?,
            )
        }
        _ => return None,
    };
    let unit = Circumstances {
        needs_key: provider.is_some(),
        ..Circumstances::default()
    };
    let readers = decide(providers, name, &unit, &Migration::None)
        .ok()?
        .readers;
    let forgeable = fallbacks::forgeable_in(providers, name).unwrap_or_default();
    Some(readers.iter().any(|key| {
        let is_forgeable = matches!(key, Key::Own(it) if forgeable.contains(&it.address));
        !is_forgeable && provider.map_or(key.is_plaintext(), |it| key.own_provider() == Some(it))
    }))
}
