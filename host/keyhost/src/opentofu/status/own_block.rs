//! Finds an `encryption` block in a module that would accept data from outside the team.
//!
//! A team key also authenticates: only a member can write a state that it decrypts. But `tofu`
//! follows the module's own `encryption` block, which may be older than `keyhost.hcl`. Such a
//! *stale* block keeps accepting what the configuration no longer does, such as unencrypted states.
//!
//! So each method of each *target* in the block (`state`, `plan` or a remote state) must be one
//! that the configuration accepts for that target. A configured fallback through which outsiders
//! could write is *forgeable*, and does not count, because `team retire --remove-fallbacks` would
//! delete it from the configuration and leave it in the block.

use keyhost_config::inputs::Inputs;
use keyhost_config::module::GUARD_FILE;
use keyhost_config::outline::{Outline, OwnMethod, files_with_encryption};
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message};

use crate::keys::decision::{Circumstances, Key, decide};
use crate::keys::key_provider::KeyProviders;
use crate::keys::migration::Migration;
use crate::keys::state::fallbacks;
use crate::opentofu::agent::Agent;
use crate::opentofu::state_resolution::resolver::Unit;
use crate::opentofu::state_resolution::survey::Survey;
use crate::paths::shown;

/// Describes how a module's own block undermines the team key of its state, if it does.
pub(crate) fn problem(agent: &Agent, unit: &Unit) -> Option<Message> {
    let session = agent.session(&unit.loaded);
    if !session.has_team() {
        return None;
    }

    let outline = Outline::read(&unit.site.working, &Inputs::default());
    let mut targets = outline.targets.clone();

    // A block that declares the state's method works with plain `tofu`, so nothing supplies the
    // targets that it omits. Any other block relies on the `TF_ENCRYPTION` of `keyhost exec`.
    let state = methods_of(&outline, &TargetName::State);
    let is_standalone =
        state.is_some_and(|methods| methods.first() != Some(&OwnMethod::Undeclared));
    if is_standalone {
        let module = Survey::of_module(&unit.site.working, agent.environment());
        targets.extend(missing_targets(&outline, &module, unit));
    }

    let (name, _) = targets
        .iter()
        .find(|(name, methods)| is_stale(session.providers(), name, methods, is_standalone))?;

    let mut problem = message!(
        "the module's own `encryption` block accepts {} from outside the team",
        fallbacks::data_of(name),
        help = "delete that block, or regenerate it with `keyhost init --print hcl`"
    );
    // `tofu` runs in Terragrunt's copy of the module.
    if unit.site.working != unit.site.source() {
        // The advice names single files, because the rest of the copy may hold a local state.
        let files = files_with_encryption(&unit.site.working);
        for path in files.iter().filter(|path| !path.ends_with(GUARD_FILE)) {
            problem = problem.help(format!(
                "Terragrunt keeps the files that it has generated, so also delete the block from {}",
                shown(path)
            ));
        }
    }
    Some(problem)
}

/// Whether one of a target's `methods` accepts more than the configuration does.
fn is_stale(
    providers: &KeyProviders<'_>,
    name: &TargetName,
    methods: &[OwnMethod],
    is_standalone: bool,
) -> bool {
    !methods.iter().enumerate().all(|(index, method)| {
        // A generated block repeats a remote state's key under several metadata keys. Two methods
        // are known to have the same key only if it comes from keyhost.
        let repeats_first = matches!(method, OwnMethod::Keyhost(_)) && *method == methods[0];
        let is_remote_primary =
            matches!(name, TargetName::Remote(_)) && (index == 0 || repeats_first);

        // keyhost did not generate a block that relies on `keyhost exec`. As in the configuration,
        // the first method of a remote state is then the user's choice.
        if is_remote_primary && !is_standalone {
            return true;
        }

        // keyhost cannot judge a key that the configuration lacks. Another module's state may need
        // one, so a remote state may have it, but not as a fallback.
        is_accepted(providers, name, method).unwrap_or(is_remote_primary)
    })
}

fn methods_of<'a>(outline: &'a Outline, name: &TargetName) -> Option<&'a [OwnMethod]> {
    let (_, methods) = outline.targets.iter().find(|(other, _)| other == name)?;
    Some(methods.as_slice())
}

/// The data for which the block has no target, with the methods that `tofu` uses instead. A plan is
/// then unencrypted. A remote state that the module may read gets the `default` target's methods,
/// or is unencrypted without that. The default can be listed twice, which only repeats its check.
fn missing_targets(
    outline: &Outline,
    module: &Survey,
    unit: &Unit,
) -> Vec<(TargetName, Vec<OwnMethod>)> {
    // The empty name stands for the `default` block of `remote_state_data_sources`.
    let default = TargetName::Remote(String::new());
    let unencrypted = [OwnMethod::Unencrypted];
    let remote = methods_of(outline, &default).unwrap_or(&unencrypted);

    // A named target does not cover the instances of its data source, so any data source needs the
    // default. A child module may have data sources too.
    let needs_default = module.has_children || !module.sources.is_empty();

    unit.loaded
        .config
        .targets()
        .chain([default])
        .filter(|name| methods_of(outline, name).is_none())
        .filter_map(|name| {
            let methods = match &name {
                TargetName::Plan => &unencrypted,
                TargetName::Remote(label) if label.is_empty() && needs_default => remote,
                TargetName::Remote(label) if module.may_have_source(label) => remote,
                _ => return None,
            };
            Some((name, methods.to_vec()))
        })
        .collect()
}

/// Whether the configuration accepts a method of the block for the target `name`, other than as a
/// forgeable fallback. `None` if it lacks the method's key, or its own target is invalid.
fn is_accepted(
    providers: &KeyProviders<'_>,
    name: &TargetName,
    method: &OwnMethod,
) -> Option<bool> {
    let provider = match method {
        // The block only names the method, and `TF_ENCRYPTION` has to declare it.
        OwnMethod::Undeclared => return Some(true),
        OwnMethod::Unencrypted => None,
        OwnMethod::Keyhost(text) => {
            let address: Address = text.parse().ok()?;
            Some(
                providers
                    .config
                    .addresses(address.plugin())
                    .find(|configured| **configured == address)?,
            )
        }
        _ => return None,
    };

    // The block encrypts this target even if the configuration has no block for it. `needs_key`
    // then compares its key with those for states.
    let circumstances = Circumstances {
        needs_key: provider.is_some(),
        ..Circumstances::default()
    };
    let readers = decide(providers, name, &circumstances, &Migration::None)
        .ok()?
        .readers;
    let forgeable = fallbacks::forgeable_in(providers, name);

    Some(readers.iter().any(|key| {
        if matches!(key, Key::Own(named) if forgeable.contains(&named.address)) {
            return false;
        }
        match provider {
            Some(address) => key.own_provider() == Some(address),
            None => key.is_plaintext(),
        }
    }))
}
