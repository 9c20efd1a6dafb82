//! Finds the settings through which data from outside a team would be accepted.

use keyhost_config::method::Method;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_secrets::shown_text::sanitize;

use crate::error::Result;
use crate::keys::key_provider::KeyProviders;

/// Returns each fallback method that lets a target with a team key accept data from outside the
/// team, together with that target.
pub(crate) fn forgeable(providers: &KeyProviders<'_>) -> Result<Vec<(TargetName, String)>> {
    let mut found = Vec::new();
    for name in providers.config.targets() {
        let methods = forgeable_in(providers, &name)?.into_iter();
        found.extend(methods.map(|method| (name.clone(), method)));
    }
    Ok(found)
}

/// Like [`forgeable`], for one target.
pub(crate) fn forgeable_in(providers: &KeyProviders<'_>, name: &TargetName) -> Result<Vec<String>> {
    // An invalid target accepts nothing, and is reported when it is used.
    let decision = providers.decide(name).ok().filter(|it| it.team.is_some());
    let Some(decision) = decision else {
        return Ok(Vec::new());
    };
    let mut found = Vec::new();
    for named in decision.own().skip(1) {
        let is_foreign = match name {
            // A remote state's fallbacks exist to read other teams' states, so another team key is
            // allowed.
            TargetName::Remote(_) => is_forgeable_method(providers, named)?,
            _ => providers.blocks.team_of_method(named) != decision.team,
        };
        found.extend(is_foreign.then(|| named.address.clone()));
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
    let data = data_of(target);
    format!("the fallback {method} accepts {data} from outside the team")
}

/// Names the data of a target in a message.
pub(crate) fn data_of(target: &TargetName) -> String {
    match target {
        TargetName::Remote(name) if name.is_empty() => "remote states".to_owned(),
        TargetName::Remote(name) => format!("the remote state {}", sanitize(name)),
        other => format!("{other}s"),
    }
}
