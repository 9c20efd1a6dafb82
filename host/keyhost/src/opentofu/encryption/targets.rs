//! The decisions on a configuration's targets, in the form that can be passed to `tofu`.

use std::collections::BTreeSet;

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_secrets::message::message;

use crate::error::{Result, failure};
use crate::keys::decision::{Circumstances, Key, decide};
use crate::keys::key_provider::KeyProviders;
use crate::keys::migration::{Migration, OtherMethod};
use crate::opentofu::agent::Agent;
use crate::opentofu::agent::invocation::{Invocation, Mode};
use crate::opentofu::agent::protocol::{NewPlans, Plaintext, RemoteDefault};
use crate::opentofu::state_resolution::survey::Survey;

/// Each target takes about 700 bytes, and Linux limits an environment variable to 128 KiB.
const MAXIMUM_OTHER_SOURCES: usize = 100;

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

const UNENCRYPTED: TofuMethod = TofuMethod::Other(OtherMethod::Unencrypted);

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
            if let Some(method) = method
                && !methods.contains(&method)
            {
                methods.push(method);
            }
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

    fn writes_plaintext(&self) -> bool {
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
    let mut names: Vec<_> = config
        .targets()
        .filter(|name| *name != TargetName::Storage)
        .collect();
    names.sort_by_key(|name| *name != TargetName::State);
    if needs_remote_default(providers, survey) {
        names.push(TargetName::Remote(String::new()));
    }

    let targets = names
        .into_iter()
        .map(|name| Target::new(providers, name, migration))
        .collect::<Result<Vec<_>>>()?;

    if targets
        .iter()
        .all(|target| matches!(target.name, TargetName::Remote(_)))
    {
        let message = message!(
            "the configuration encrypts neither states nor plans",
            help = "add a `state` block to the `encryption` block"
        );
        return Err(ConfigError::from(message).into());
    }
    Ok(targets)
}

/// Adds an unencrypted `state` target for a configuration that encrypts only plans. Without a target,
/// nothing could refuse a write, and backends such as `gcs` create a missing state even for a read.
pub(super) fn ensure_state_target(targets: &mut Vec<Target>) {
    if targets
        .iter()
        .any(|target| target.name == TargetName::State)
    {
        return;
    }

    let state = Target {
        name: TargetName::State,
        enforced: false,
        methods: vec![UNENCRYPTED],
    };
    targets.insert(0, state);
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

/// The data sources that only other configurations name. `tofu` tells the agent which data source
/// it is reading only if that has a target of its own, so a wrapper needs one for each of them.
pub(super) fn other_sources(
    agent: &Agent,
    invocation: &Invocation,
    survey: &Survey,
    targets: &[Target],
) -> BTreeSet<String> {
    let has = |name: &TargetName| targets.iter().any(|target| target.name == *name);
    if invocation.mode != Mode::Wrapper || !has(&TargetName::Remote(String::new())) {
        return BTreeSet::new();
    }

    let all = [agent.resolver.all(), agent.resolver.hidden()].concat();
    let names = all
        .iter()
        .flat_map(|loaded| loaded.config.targets())
        .filter(|name| !has(name))
        .filter_map(|name| match name {
            // The new target would replace the one in a module's own `encryption` block.
            TargetName::Remote(name) if !survey.foreign_sources.contains(&name) => Some(name),
            _ => None,
        });

    // Those that a module below the starting configuration uses come first.
    let ranked: BTreeSet<_> = names
        .map(|name| (!survey.sources.contains(&name), name))
        .collect();
    ranked
        .into_iter()
        .take(MAXIMUM_OTHER_SOURCES)
        .map(|(_, name)| name)
        .collect()
}

/// Describes the unencrypted data that `tofu` accepts with these targets.
pub(super) fn plaintext(
    migration: &Migration,
    writes_states: bool,
    invocation: &Invocation,
    targets: &[Target],
    other_sources: &BTreeSet<String>,
) -> Plaintext {
    let find = |name: TargetName| targets.iter().find(|target| target.name == name);
    let state = find(TargetName::State);
    let plan = find(TargetName::Plan);
    let default = find(TargetName::Remote(String::new()));
    let is_leaving = matches!(migration, Migration::To(_));

    let own_sources = targets.iter().filter_map(|target| match &target.name {
        TargetName::Remote(name) if !name.is_empty() => Some((name, Some(target))),
        _ => None,
    });
    let sources = own_sources.chain(other_sources.iter().map(|name| (name, default)));

    Plaintext {
        states: state.is_none_or(Target::accepts_plaintext),
        plans: plan.is_none_or(Target::accepts_plaintext)
            && !(is_leaving && invocation.is_state_command()),
        remote_states: match default {
            Some(default) if default.accepts_plaintext() => RemoteDefault::Unencrypted,
            None if invocation.mode == Mode::Wrapper => RemoteDefault::Absent,
            _ => RemoteDefault::Encrypted,
        },
        sources: sources
            .map(|(name, target)| (name.clone(), target.is_some_and(Target::accepts_plaintext)))
            .collect(),
        is_migration: migration.adds_method(),
        writes_states,
        new_plans: match plan {
            _ if is_leaving => NewPlans::AsRequested,
            Some(target) if target.writes_plaintext() => NewPlans::Unencrypted,
            Some(_) => NewPlans::AsRequested,
            None => NewPlans::Absent,
        },
    }
}
