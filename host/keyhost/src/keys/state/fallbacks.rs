//! Finds the settings through which data from outside a team would be accepted.

use std::path::Path;

use keyhost_config::inputs::Inputs;
use keyhost_config::method::Method;
use keyhost_config::outline::Outline;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_secrets::shown_text::sanitize;

use crate::error::Result;
use crate::keys::key_provider::KeyProviders;

/// Returns each fallback method that lets a target with a team key accept data from outside the
/// team, together with that target.
pub(crate) fn forgeable(providers: &KeyProviders<'_>) -> Result<Vec<(TargetName, String)>> {
    let mut found = Vec::new();
    for name in providers.config.targets() {
        let Some(team) = providers.blocks.team_of(&name) else {
            continue;
        };
        for named in providers.config.target(&name)?.methods.into_iter().skip(1) {
            let is_foreign = match name {
                // A remote state's fallbacks exist to read other teams' states, so another team key
                // is allowed.
                TargetName::Remote(_) => is_forgeable_method(providers, &named)?,
                _ => providers.blocks.team_of_method(&named).as_ref() != Some(&team),
            };
            if is_foreign {
                found.push((name.clone(), named.address));
            }
        }
    }
    Ok(found)
}

fn is_forgeable_method(providers: &KeyProviders<'_>, named: &NamedMethod) -> Result<bool> {
    match named.method.key_provider() {
        Some(address) if providers.blocks.team_behind(address).is_some() => Ok(false),
        Some(address) => providers.is_forgeable(address),
        None => Ok(matches!(named.method, Method::Unencrypted)),
    }
}

/// Describes a fallback that [`forgeable`] returned.
pub(crate) fn describe((target, method): &(TargetName, String)) -> String {
    let target = match target {
        TargetName::Remote(name) if name.is_empty() => "remote states".to_owned(),
        TargetName::Remote(name) => format!("the remote state {}", sanitize(name)),
        other => format!("{other}s"),
    };
    format!("the fallback {method} accepts {target} from outside the team")
}

/// Describes how a module's own `encryption` block undermines the team key of its state, if it does.
pub(crate) fn of_module(providers: &KeyProviders<'_>, directory: &Path) -> Option<String> {
    providers.blocks.team_of(&TargetName::State)?;
    let outline = Outline::read(directory, &Inputs::default());
    let state = providers.config.target(&TargetName::State).ok()?;
    let configured = state.methods[0].method.key_provider()?.to_string();
    let has_other_key = (outline.state_provider)
        .is_some_and(|own| own.keyhost_address.as_ref() != Some(&configured));
    (has_other_key || outline.state.len() > 1 || outline.plan.len() > 1).then(|| {
        "the module's own `encryption` block accepts data from outside the team\n\
         help: delete that block, or regenerate it with `keyhost init --print hcl`"
            .to_owned()
    })
}
