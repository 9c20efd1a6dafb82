//! The decisions on a configuration's targets, in the form that can be passed to `tofu`.

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_secrets::message::message;

use crate::error::{Result, failure};
use crate::keys::decision::{Circumstances, Key, decide};
use crate::keys::key_provider::KeyProviders;
use crate::keys::migration::{Migration, OtherMethod};
use crate::opentofu::unit::survey::Survey;

pub(super) struct Target {
    pub(super) name: TargetName,
    pub(super) enforced: bool,
    /// The primary method and its fallbacks.
    pub(super) methods: Vec<TofuMethod>,
}

#[derive(Clone, PartialEq)]
pub(super) enum TofuMethod {
    AesGcm(AesGcm),
    Other(OtherMethod),
}

pub(super) const UNENCRYPTED: TofuMethod = TofuMethod::Other(OtherMethod::Unencrypted);

#[derive(Clone, PartialEq)]
pub(super) struct AesGcm {
    pub(super) address: String,
    pub(super) provider: Address,
    pub(super) aad: Vec<u8>,
}

impl Target {
    fn new(providers: &KeyProviders<'_>, name: TargetName, migration: &Migration) -> Result<Self> {
        let decision = decide(providers, &name, &Circumstances::default(), migration)?;
        let mut methods = Vec::new();
        for key in &decision.readers {
            let method = match key {
                Key::Own(named) => convert(named)?,
                Key::Other(method) => Some(TofuMethod::Other(method.clone())),
                Key::Relative(..) => None,
            };
            methods.extend(method.filter(|method| !methods.contains(method)));
        }
        Ok(Self {
            // `tofu` has no such setting for remote states.
            enforced: decision.enforced && !matches!(name, TargetName::Remote(_)),
            name,
            methods,
        })
    }

    pub(super) fn accepts_plaintext(&self) -> bool {
        self.methods.contains(&UNENCRYPTED)
    }

    pub(super) fn writes_plaintext(&self) -> bool {
        self.methods[0] == UNENCRYPTED
    }

    pub(super) fn ciphers(&self) -> impl Iterator<Item = &AesGcm> {
        self.methods.iter().filter_map(|method| match method {
            TofuMethod::AesGcm(cipher) => Some(cipher),
            TofuMethod::Other(_) => None,
        })
    }
}

/// The targets to pass to `tofu`. `state` comes first, if it is configured.
pub(super) fn targets(
    providers: &KeyProviders<'_>,
    survey: &Survey,
    migration: &Migration,
) -> Result<Vec<Target>> {
    let config = providers.config;
    let mut names = Vec::from_iter(config.targets().filter(|name| *name != TargetName::Storage));
    names.sort_by_key(|name| *name != TargetName::State);
    if needs_remote_default(providers, survey) {
        names.push(TargetName::Remote(String::new()));
    }
    let targets = names
        .into_iter()
        .map(|name| Target::new(providers, name, migration));
    let targets = targets.collect::<Result<Vec<_>>>()?;
    if (targets.iter()).all(|target| matches!(target.name, TargetName::Remote(_))) {
        let message = message!(
            "the configuration encrypts neither states nor plans",
            help = "add a `state` block to the `encryption` block"
        );
        return Err(ConfigError::from(message).into());
    }
    Ok(targets)
}

/// Whether `tofu` needs a `default` for remote states that the configuration only implies. `tofu`
/// warns about the `unencrypted` method in it, so it is left out where no module uses it.
fn needs_remote_default(providers: &KeyProviders<'_>, survey: &Survey) -> bool {
    let config = providers.config;
    let is_team = providers.blocks.team_of(&TargetName::State).is_some();
    let is_needed = survey.reads_remote_state || is_team && survey.is_incomplete;
    // With a team key, every committed `encryption` block has a default for remote states. Ignore
    // those defaults here, so that modules without such a block still get the generated default.
    let has_default = config.has_target(&TargetName::Remote(String::new()))
        || survey.has_other_remote_default
        || survey.has_remote_default && !is_team;
    is_needed && !has_default && config.has_target(&TargetName::State)
}

/// Returns `None` for a method of an unknown type. That can only be a fallback, and is skipped when
/// keyhost decrypts, too.
fn convert(NamedMethod { address, method }: &NamedMethod) -> Result<Option<TofuMethod>> {
    match (method, method.key_provider()) {
        (Method::Unknown(_), _) => Ok(None),
        (Method::Unencrypted, _) => Ok(Some(UNENCRYPTED)),
        (Method::AesGcm { aad, .. }, Some(provider)) => Ok(Some(TofuMethod::AesGcm(AesGcm {
            address: address.clone(),
            provider: provider.clone(),
            aad: aad.clone(),
        }))),
        (Method::AesGcm { .. }, None) => Err(failure(message!(
            "{address} has a literal key",
            help = "use a key provider"
        ))),
        _ => Err(failure(message!(
            "{address} cannot be passed to tofu",
            help = "move it to the module's own encryption block"
        ))),
    }
}
