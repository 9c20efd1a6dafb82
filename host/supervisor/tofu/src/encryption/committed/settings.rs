//! Compares the encryption settings that `tofu` finds in a module with `keyhost.hcl`.
//!
//! Whoever has a key that a module accepts can forge its state, and plaintext needs no key. `tofu`
//! follows the module's own `encryption` block, or exported settings, which may be older than
//! `keyhost.hcl`. Such *stale* settings keep accepting what the configuration no longer does.
//!
//! So each method of each *target* (`state`, `plan` or a remote state) must be one that the
//! configuration accepts for that target. [`Settings::judge`] decides that for the rules, which refuse
//! a [`Judgement::Refused`], and for `status`, which reports all but [`Judgement::Accepted`].

use std::path::Path;

use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_config::outline::{Outline, OwnMethod, has_other_keys, methods_of};
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::decision::Key;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_secrets::secret::Secret;

use crate::encryption::targets::REMOTE_DEFAULT;

/// What the configuration says about one method of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Judgement {
    Accepted,
    /// The configuration has it too, as a fallback through which people outside the team could write.
    /// `team retire --remove-fallbacks` would delete it there, and leave it in the settings.
    Forgeable,
    /// keyhost cannot tell which key it has. Its command may be a wrapper of `keyhost external`.
    Unrecognized,
    /// The configuration does not accept its key, or plaintext, for this target.
    Refused,
}

/// A module's `encryption` block, and the `TF_ENCRYPTION` that `tofu` merges over it.
pub(crate) struct Settings {
    block: Outline,
    merged: Outline,
}

impl Settings {
    pub(crate) fn read(module: &Path, tf_encryption: Option<&str>) -> Self {
        let block = Outline::read(module, &Inputs::default());
        let merged = match tf_encryption {
            Some(text) => {
                let inputs = Inputs {
                    encryption: Some(Secret::from(text.to_owned())),
                    ..Inputs::default()
                };
                Outline::read(module, &inputs)
            }
            None => block.clone(),
        };
        Self { block, merged }
    }

    /// Whether the block declares the state's method, and so works with a plain `tofu`. Any other
    /// block needs `TF_ENCRYPTION`, so keyhost did not generate it.
    pub(crate) fn is_standalone(&self) -> bool {
        let state = methods_of(&self.block, &TargetName::State);
        !matches!(state, None | Some([OwnMethod::Undeclared, ..]))
    }

    /// Whether a generated block could take this one's place. One that encrypts the state with a key
    /// from elsewhere may have the only means to decrypt it.
    pub(crate) fn can_be_regenerated(&self) -> bool {
        let state = methods_of(&self.block, &TargetName::State);
        matches!(
            state,
            Some([OwnMethod::Keyhost(_) | OwnMethod::Unencrypted, ..])
        )
    }

    /// Whether `TF_ENCRYPTION` gives a target other methods than the block alone does.
    pub(crate) fn is_overridden(&self, target: &TargetName) -> bool {
        tried_methods(&self.block, target) != tried_methods(&self.merged, target)
    }

    pub(crate) fn declares(&self, target: &TargetName) -> bool {
        methods_of(&self.merged, target).is_some()
    }

    /// Whether the block gives a target a key that its state lacks.
    pub(crate) fn has_other_keys(&self, target: &TargetName) -> bool {
        has_other_keys(&self.block, target)
    }

    /// Every target for which the settings and the configuration could differ: the declared ones,
    /// and then the others.
    pub(crate) fn targets(&self, config: &Config) -> Vec<TargetName> {
        let mut targets = Vec::from_iter(self.merged.targets.iter().map(|(name, _)| name.clone()));
        for name in config.targets().chain([TargetName::Plan, REMOTE_DEFAULT]) {
            if name != TargetName::Storage && !targets.contains(&name) {
                targets.push(name);
            }
        }
        targets
    }

    /// Judges each method that `tofu` tries for a target, starting with the one that encrypts.
    pub(crate) fn judge(
        &self,
        providers: &KeyProviders<'_>,
        target: &TargetName,
    ) -> Vec<(&OwnMethod, Judgement)> {
        let methods = tried_methods(&self.merged, target);
        let judge = |index: usize| {
            let judgement = judge_method(providers, target, &methods[index]);
            if self.excuses(target, index, judgement) {
                (&methods[index], Judgement::Accepted)
            } else {
                (&methods[index], judgement)
            }
        };
        (0..methods.len()).map(judge).collect()
    }

    /// Whether a remote state may have the method at `index`, although the configuration lacks it.
    fn excuses(&self, target: &TargetName, index: usize, judgement: Judgement) -> bool {
        if !matches!(target, TargetName::Remote(_)) {
            return false;
        }
        let methods = tried_methods(&self.merged, target);
        let is_first_key = has_first_key(methods, index);

        // The user wrote this target, and chooses its first method as freely as in the configuration.
        // In generated settings, that method may be left over from an older configuration.
        let is_handwritten =
            !self.is_standalone() && methods_of(&self.block, target) == Some(methods);
        if is_handwritten && is_first_key {
            return true;
        }

        // Another module's state may need a key that this configuration lacks. If its first key does
        // not come from keyhost, it may also fall back to such a key, as while its owners change
        // their passphrase: people outside the team write that state anyway.
        judgement == Judgement::Unrecognized && (is_first_key || methods[0] == OwnMethod::Other)
    }
}

/// The methods that `tofu` tries for a target. A missing one is unencrypted, unless it is a remote
/// state and there is a default.
fn tried_methods<'a>(outline: &'a Outline, target: &TargetName) -> &'a [OwnMethod] {
    let declared = methods_of(outline, target);
    let methods = match target {
        // A module may have a block only for other data, which says nothing about its state.
        TargetName::State => return declared.unwrap_or_default(),
        TargetName::Remote(_) => declared.or(methods_of(outline, &REMOTE_DEFAULT)),
        _ => declared,
    };
    methods.unwrap_or(&[OwnMethod::Unencrypted])
}

/// Whether the method at `index` is the first, or repeats its key. A generated block repeats a
/// remote state's key for each name under which that state may store its metadata.
fn has_first_key(methods: &[OwnMethod], index: usize) -> bool {
    // All methods with keys from elsewhere compare equal, so only keyhost's are known to repeat.
    let is_keyhost = matches!(methods[index], OwnMethod::Keyhost(_));
    index == 0 || (is_keyhost && methods[index] == methods[0])
}

fn judge_method(
    providers: &KeyProviders<'_>,
    target: &TargetName,
    method: &OwnMethod,
) -> Judgement {
    // A configuration may only declare key providers, and leave the targets to the block.
    if !providers.config().has_methods(target) {
        return Judgement::Accepted;
    }

    let provider = match method {
        // The block only names the method, and `TF_ENCRYPTION` has to declare it.
        OwnMethod::Undeclared => return Judgement::Accepted,
        OwnMethod::Unencrypted => None,
        OwnMethod::Keyhost(text) if let Some(address) = declared_provider(providers, text) => {
            Some(address)
        }
        // The key comes from elsewhere, or from a key provider that the configuration lacks.
        _ => return Judgement::Unrecognized,
    };
    let Ok(decision) = providers.usual_decision(target) else {
        return Judgement::Unrecognized;
    };

    let has_same_key = |key: &&Key| match &provider {
        Some(address) => key.own_provider() == Some(address),
        None => key.is_plaintext(),
    };
    let forgeable = providers.forgeable_fallbacks_in(target);
    match decision.readers.iter().find(has_same_key) {
        Some(Key::Own(named)) if forgeable.contains(&named.address) => Judgement::Forgeable,
        Some(_) => Judgement::Accepted,
        None => Judgement::Refused,
    }
}

fn declared_provider(providers: &KeyProviders<'_>, text: &str) -> Option<Address> {
    let address: Address = text.parse().ok()?;
    let mut declared = providers.config().addresses(address.plugin());
    declared.any(|other| *other == address).then_some(address)
}
