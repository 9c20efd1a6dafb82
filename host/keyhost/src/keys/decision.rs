//! Decides which key writes a target, which keys read it, and whether it may be unencrypted.
//!
//! The agent, the generated encryption settings, `status` and `retire` all ask [`decide`], so that
//! the checks examine exactly the keys that decryption tries. `TABLE` in this module's tests lists
//! the cases.

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_config::target::{NamedMethod, TargetName};

use super::key_provider::KeyProviders;
use super::migration::{Migration, OtherMethod};

/// The facts about a module and its command that the decision depends on. The default is a module
/// that is considered on its own.
#[derive(Clone, Copy, Default)]
pub(crate) struct Circumstances<'a> {
    /// The other configurations that may have encrypted the data, nearest first.
    pub(crate) relatives: &'a [Relative<'a>],
    /// Whether the module is a Terragrunt dependency whose own configuration is unknown.
    pub(crate) is_dependency: bool,
    /// Whether a saved plan may belong to another backend location. Only decryption with this
    /// location's own key proves that it does not.
    pub(crate) may_be_elsewhere: bool,
    /// Whether `tofu` encrypts the target whatever this configuration says, as it does under a
    /// `TF_ENCRYPTION` that was generated from another one.
    pub(crate) needs_key: bool,
}

/// Another configuration that may have encrypted a module's data.
pub(crate) struct Relative<'a> {
    pub(crate) providers: &'a KeyProviders<'a>,
    /// Whether it is the module's own file, loaded earlier or for another workspace.
    pub(crate) is_own: bool,
}

/// A way to read or write data.
#[derive(Clone, Debug)]
pub(crate) enum Key {
    /// A method of the module's configuration.
    Own(NamedMethod),
    /// A method of the relative at this position.
    Relative(usize, NamedMethod),
    /// A method that no configuration names.
    Other(OtherMethod),
}

/// The result of [`decide`].
#[derive(Clone, Debug)]
pub(crate) struct Decision {
    /// The keys that read, in the order in which they are tried. The first one also writes, unless
    /// the target is a remote state.
    pub(crate) readers: Vec<Key>,
    /// Whether the methods come from a target that is `enforced`.
    pub(crate) enforced: bool,
    /// The team key of the first configured method.
    pub(crate) team: Option<Address>,
    /// The positions of the relatives that only `--migrate-from parent` would admit.
    pub(crate) excluded: Vec<usize>,
}

/// Decides on the keys of one target. It reads no secret and no state.
///
/// # Errors
/// If the target is invalid, or needs a key that the configuration lacks.
pub(crate) fn decide(
    providers: &KeyProviders<'_>,
    name: &TargetName,
    unit: &Circumstances<'_>,
    migration: &Migration,
) -> Result<Decision, ConfigError> {
    let mut decision = configured(providers, name, unit.needs_key)?;
    if !unit.may_be_elsewhere {
        add_relatives(&mut decision, providers, name, unit, migration);
    }

    match (migration, name) {
        (Migration::To(_), TargetName::Plan) => {
            decision.readers = vec![Key::Other(OtherMethod::Unencrypted)];
        }
        (Migration::None | Migration::From(OtherMethod::Parent), _) | (_, TargetName::Plan) => {}
        (Migration::From(method), _) => decision.readers.push(Key::Other(method.clone())),
        (Migration::To(method), _) => decision.readers.insert(0, Key::Other(method.clone())),
    }
    Ok(decision)
}

/// Adds the keys of the relatives that may read the target, and records the others as excluded.
fn add_relatives(
    decision: &mut Decision,
    providers: &KeyProviders<'_>,
    name: &TargetName,
    unit: &Circumstances<'_>,
    migration: &Migration,
) {
    // Outsiders can forge data for a parent's key if it is, say, a list of public keys. An earlier
    // load of a team's configuration may still accept a retired generation.
    let uses_team = decision.team.is_some() || has_team(providers);

    for (position, relative) in unit.relatives.iter().enumerate() {
        let is_admitted = if matches!(migration, Migration::From(OtherMethod::Parent)) {
            true
        } else if uses_team {
            unit.is_dependency && !relative.is_own && has_team(relative.providers)
        } else {
            !decision.enforced || unit.is_dependency
        };

        if !is_admitted {
            decision.excluded.push(position);
        } else if let Ok(theirs) = configured(relative.providers, name, true) {
            let ciphers = theirs
                .own()
                .filter(|named| matches!(named.method, Method::AesGcm { .. }))
                .map(|named| Key::Relative(position, named.clone()));
            decision.readers.extend(ciphers);
        }
    }
}

/// The decision from one configuration alone.
fn configured(
    providers: &KeyProviders<'_>,
    name: &TargetName,
    needs_key: bool,
) -> Result<Decision, ConfigError> {
    let config = providers.config;
    let is_remote = matches!(name, TargetName::Remote(_));
    let has_block = config.has_target(name);
    let target = if has_block {
        Some(config.target(name)?)
    } else if needs_key || is_remote && config.has_target(&TargetName::State) {
        Some(config.target(&TargetName::State)?)
    } else {
        None
    };

    let enforced = target.as_ref().is_some_and(|target| target.enforced);
    let methods = target.map(|target| target.methods).unwrap_or_default();
    let team = methods
        .first()
        .and_then(|method| providers.blocks.team_of_method(method));

    // Without a block, OpenTofu reads unencrypted remote states. Only a team key changes that.
    let is_plaintext_implied = methods.is_empty() || is_remote && !has_block && team.is_none();
    let mut readers: Vec<_> = methods.into_iter().map(Key::Own).collect();
    if is_plaintext_implied {
        readers.push(Key::Other(OtherMethod::Unencrypted));
    }

    Ok(Decision {
        readers,
        enforced,
        team,
        excluded: Vec::new(),
    })
}

fn has_team(providers: &KeyProviders<'_>) -> bool {
    providers.blocks.team_of(&TargetName::State).is_some()
}

impl Decision {
    /// The key that writes a state or plan.
    pub(crate) fn writer(&self) -> &Key {
        &self.readers[0]
    }

    /// Whether unencrypted data is read.
    pub(crate) fn accepts_plaintext(&self) -> bool {
        self.readers.iter().any(Key::is_plaintext)
    }

    /// The readers that the module's own configuration names.
    pub(crate) fn own(&self) -> impl Iterator<Item = &NamedMethod> {
        self.readers.iter().filter_map(|key| match key {
            Key::Own(named) => Some(named),
            _ => None,
        })
    }

    /// The key providers of [`Decision::own`].
    pub(crate) fn own_providers(&self) -> impl Iterator<Item = &Address> {
        self.own().filter_map(|named| named.method.key_provider())
    }
}

impl Key {
    pub(crate) fn is_plaintext(&self) -> bool {
        match self {
            Self::Own(named) => matches!(named.method, Method::Unencrypted),
            Self::Relative(..) => false,
            Self::Other(method) => *method == OtherMethod::Unencrypted,
        }
    }

    /// The key provider, if it is one of the module's own configuration.
    pub(crate) fn own_provider(&self) -> Option<&Address> {
        match self {
            Self::Own(named) => named.method.key_provider(),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
