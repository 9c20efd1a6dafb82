//! Decides which key writes a target, which keys read it, and whether it may be unencrypted.
//!
//! A *target* is the state, the plan or a remote state. Its readers come from three places:
//!
//! 1. The methods that the module's own configuration lists for it.
//! 2. The methods of *relatives*, such as a parent directory's configuration. A module that has
//!    just got its own key can then still read its state. But whoever has a relative's key can
//!    forge that state, so a team key or `enforced = true` shuts relatives out.
//! 3. The method that `--migrate-from` or `--migrate-to` names.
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
    /// Whether the module is a Terragrunt dependency whose own configuration is unknown. The
    /// relatives are then the candidates for that configuration.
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
    /// A method that no configuration names: that of a migration, or implied plaintext.
    Other(OtherMethod),
}

/// The result of [`decide`].
#[derive(Clone, Debug)]
pub(crate) struct Decision {
    /// The keys that read, in the order in which they are tried. The first one also writes, unless
    /// the target is a remote state. The list is never empty.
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
    circumstances: &Circumstances<'_>,
    migration: &Migration,
) -> Result<Decision, ConfigError> {
    let mut decision = decide_alone(providers, name, circumstances.needs_key)?;
    if !circumstances.may_be_elsewhere {
        add_relatives(&mut decision, providers, name, circumstances, migration);
    }

    let is_plan = *name == TargetName::Plan;
    match migration {
        // `--migrate-from parent` only admits relatives, which is done above.
        Migration::None | Migration::From(OtherMethod::Parent) => {}
        // Any other migration moves states. `--migrate-from` leaves the keys of plans as they are,
        // and `--migrate-to` leaves plans unencrypted, whichever method it names.
        Migration::From(_) if is_plan => {}
        Migration::To(_) if is_plan => {
            decision.readers = vec![Key::Other(OtherMethod::Unencrypted)];
        }
        Migration::From(method) => decision.readers.push(Key::Other(method.clone())),
        Migration::To(method) => decision.readers.insert(0, Key::Other(method.clone())),
    }
    Ok(decision)
}

/// The decision from one configuration, without relatives or a migration.
fn decide_alone(
    providers: &KeyProviders<'_>,
    name: &TargetName,
    needs_key: bool,
) -> Result<Decision, ConfigError> {
    let config = providers.config;
    let has_block = config.has_target(name);
    let is_undeclared_remote = matches!(name, TargetName::Remote(_)) && !has_block;

    // A target without a block borrows the `state` block: always if it needs a key, and for a
    // remote state if there is such a block.
    let target = if has_block {
        Some(config.target(name)?)
    } else if needs_key || (is_undeclared_remote && config.has_target(&TargetName::State)) {
        Some(config.target(&TargetName::State)?)
    } else {
        None
    };

    let enforced = target.as_ref().is_some_and(|target| target.enforced);
    let methods = target.map(|target| target.methods).unwrap_or_default();
    let team = methods
        .first()
        .and_then(|method| providers.blocks.team_of_method(method));

    // OpenTofu reads a remote state unencrypted if no block names it, and so does keyhost. The
    // exception is a team key, which prevents forgery only if all other data is rejected.
    let is_plaintext_implied = methods.is_empty() || (is_undeclared_remote && team.is_none());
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

/// Adds the keys of the relatives that may read the target, and records the others as excluded.
fn add_relatives(
    decision: &mut Decision,
    providers: &KeyProviders<'_>,
    name: &TargetName,
    circumstances: &Circumstances<'_>,
    migration: &Migration,
) {
    let uses_team = decision.team.is_some() || has_team(providers);

    for (position, relative) in circumstances.relatives.iter().enumerate() {
        let is_admitted = if matches!(migration, Migration::From(OtherMethod::Parent)) {
            true
        } else if !circumstances.is_dependency {
            !uses_team && !decision.enforced
        } else if uses_team {
            // A team's dependency must have a team key too, because outsiders can forge data for,
            // say, a list of public keys. An earlier load of the team's own configuration does not
            // count, because it may still accept a retired generation.
            !relative.is_own && has_team(relative.providers)
        } else {
            // Any relative may be the dependency's real configuration, even under `enforced`.
            true
        };
        if !is_admitted {
            decision.excluded.push(position);
            continue;
        }

        // A relative with no block for this target offers the keys of its `state` block. An invalid
        // one offers none. It is not recorded as excluded, because admitting it would not help.
        let needs_key = true;
        let Ok(theirs) = decide_alone(relative.providers, name, needs_key) else {
            continue;
        };

        // A relative lends only `aes_gcm` keys, so it never makes the module accept plaintext.
        let ciphers = theirs
            .own()
            .filter(|named| matches!(named.method, Method::AesGcm { .. }))
            .map(|named| Key::Relative(position, named.clone()));
        decision.readers.extend(ciphers);
    }
}

/// Whether a configuration encrypts its states with a team key.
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
