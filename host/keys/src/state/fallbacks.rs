//! Finds the settings through which data from outside a team would be accepted.

use std::collections::BTreeSet;

use keyhost_config::query::users_of;
use keyhost_config::reference::Address;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_secrets::shown_text::sanitize;

use crate::error::Result;
use crate::key_provider::{KeyProviders, usual_decision};

/// Returns each fallback method that lets a target with a team key accept data from outside the
/// team, together with that target.
pub fn forgeable(providers: &KeyProviders<'_>) -> Vec<(TargetName, String)> {
    let mut found = Vec::new();
    for name in providers.config.targets() {
        for method in forgeable_in(providers, &name) {
            found.push((name.clone(), method));
        }
    }
    found
}

/// Like [`forgeable`], for one target.
pub fn forgeable_in(providers: &KeyProviders<'_>, name: &TargetName) -> Vec<String> {
    // An invalid target accepts nothing, and is reported when it is used.
    let Ok(decision) = usual_decision(providers, name) else {
        return Vec::new();
    };
    if decision.team.is_none() {
        return Vec::new();
    }

    let is_foreign = |named: &&NamedMethod| match providers.blocks.team_of_method(named) {
        // A remote state's fallbacks exist to read other teams' states.
        Some(_) if matches!(name, TargetName::Remote(_)) => false,
        team => team != decision.team,
    };
    decision
        .own()
        .skip(1)
        .filter(is_foreign)
        .map(|named| named.address.clone())
        .collect()
}

/// The blocks that only the [`forgeable`] fallbacks use.
pub struct Obsolete {
    /// The addresses of the `method` blocks.
    pub methods: Vec<String>,
    /// Only `age` blocks. Removing a recipient from one that stayed would appear to revoke access.
    pub providers: BTreeSet<Address>,
}

/// Finds the blocks that can be deleted along with the [`forgeable`] fallbacks.
pub fn obsolete(providers: &KeyProviders<'_>) -> Result<Obsolete> {
    let config = providers.config;
    let mut kept = BTreeSet::new();
    let mut unused = Vec::new();
    for name in config.targets() {
        let forgeable = forgeable_in(providers, &name);
        for named in config.target(&name)?.methods {
            if forgeable.contains(&named.address) {
                unused.push(named);
            } else {
                kept.insert(named.address);
            }
        }
    }

    // Drop the methods that another target still needs, and duplicates.
    unused.retain(|named| kept.insert(named.address.clone()));
    let methods: Vec<_> = unused.iter().map(|named| named.address.clone()).collect();

    let age_blocks = unused
        .iter()
        .filter_map(|named| named.method.key_provider())
        .filter(|address| providers.blocks.is_age(address))
        .filter(|address| {
            users_of(config, address)
                .iter()
                .all(|user| methods.contains(user))
        })
        .cloned()
        .collect();
    Ok(Obsolete {
        providers: age_blocks,
        methods,
    })
}

/// Describes a fallback that [`forgeable`] returned.
pub fn describe((target, method): &(TargetName, String)) -> String {
    let data = data_of(target);
    format!("the fallback {method} accepts {data} from outside the team")
}

/// Names the data of a target in a message.
pub fn data_of(target: &TargetName) -> String {
    match target {
        TargetName::Remote(name) if name.is_empty() => "remote states".to_owned(),
        TargetName::Remote(name) => format!("the remote state {}", sanitize(name)),
        other => format!("{other}s"),
    }
}
