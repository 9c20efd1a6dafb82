//! A configuration's targets, with only the methods that can be passed to `tofu`.

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_config::target::{NamedMethod, TargetName};

use crate::error::{Result, failure};
use crate::keys::key_provider::KeyProviders;
use crate::opentofu::unit::survey::Survey;

pub(super) struct Target {
    pub(super) name: TargetName,
    pub(super) enforced: bool,
    /// The primary method and its fallbacks. `None` is `unencrypted`.
    pub(super) methods: Vec<Option<AesGcm>>,
}

#[derive(Clone, PartialEq)]
pub(super) struct AesGcm {
    pub(super) address: String,
    pub(super) provider: Address,
    pub(super) aad: Vec<u8>,
}

/// The targets to pass to `tofu`. `state` comes first, if it is configured.
pub(super) fn targets(providers: &KeyProviders<'_>, survey: &Survey) -> Result<Vec<Target>> {
    let (config, mut targets) = (providers.config, Vec::new());
    for name in config.targets().filter(|name| *name != TargetName::Storage) {
        let target = config.target(&name)?;
        let mut methods = Vec::new();
        // A method of an unknown type can only be a fallback. It is left out, as it is when keyhost
        // decrypts.
        for named in target
            .methods
            .iter()
            .filter(|named| !matches!(named.method, Method::Unknown(_)))
        {
            let method = convert(named)?;
            if !methods.contains(&method) {
                methods.push(method);
            }
        }
        targets.push(Target {
            name,
            enforced: target.enforced,
            methods,
        });
    }
    if targets
        .iter()
        .all(|target| matches!(target.name, TargetName::Remote(_)))
    {
        let message = "the configuration encrypts neither states nor plans\n\
             help: add a `state` block to the `encryption` block";
        return Err(ConfigError::new(message).into());
    }
    targets.sort_by_key(|target| target.name != TargetName::State);
    // Without a `default` block for remote states, `tofu` reads unencrypted ones. The generated
    // default keeps that behavior by ending in an `unencrypted` fallback. `tofu` warns about any
    // `unencrypted` method, so the default is generated only for modules that need it. With a team
    // key, that fallback is omitted, so that unencrypted remote states are refused.
    let is_team = providers.blocks.team_of(&TargetName::State).is_some();
    let is_needed = survey.reads_remote_state || is_team && survey.is_incomplete;
    let name = TargetName::Remote(String::new());
    // With a team key, every committed `encryption` block has a default for remote states. Ignore
    // those defaults here, so that modules without such a block still get the generated default.
    let has_default = config.has_target(&name)
        || survey.has_other_remote_default
        || survey.has_remote_default && !is_team;
    if is_needed && !has_default && targets[0].name == TargetName::State {
        let unencrypted = (!is_team).then_some(None);
        let methods = targets[0].methods.iter().cloned();
        let methods = methods.chain(unencrypted).collect();
        targets.push(Target {
            name,
            enforced: false,
            methods,
        });
    }
    Ok(targets)
}

fn convert(NamedMethod { address, method }: &NamedMethod) -> Result<Option<AesGcm>> {
    match (method, method.key_provider()) {
        (Method::Unencrypted, _) => Ok(None),
        (Method::AesGcm { aad, .. }, Some(provider)) => Ok(Some(AesGcm {
            address: address.clone(),
            provider: provider.clone(),
            aad: aad.clone(),
        })),
        (Method::AesGcm { .. }, None) => Err(failure(format!(
            "{address} has a literal key\nhelp: use a key provider"
        ))),
        _ => Err(failure(format!(
            "{address} cannot be passed to tofu\n\
             help: move it to the module's own encryption block"
        ))),
    }
}
