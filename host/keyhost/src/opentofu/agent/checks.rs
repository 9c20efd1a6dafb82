//! Checks that run at `tofu`'s first key request, before `tofu` has changed anything.

use std::sync::Arc;

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;

use super::session::Session;
use super::sessions::Agent;
use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::cache::lock;
use crate::keys::key_provider::confirm::given_secrets;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::team::Team;
use crate::keys::readers::Readers;
use crate::opentofu::unit::UnitError;
use crate::opentofu::unit::caller::{canonical, directory_of};
use crate::opentofu::unit::loader::Loaded;
use crate::opentofu::unit::lookup::Origin;
use crate::opentofu::unit::resolver::Unit;

impl Agent {
    /// Refuses to read the state of an unidentified Terragrunt dependency if the configuration
    /// chosen for it has no team key, but another loaded configuration has one. The dependency
    /// might use that team key, so its state must not be read with a key that an outsider could
    /// forge.
    pub(super) fn check_dependency(&self, unit: &Unit) -> Result<()> {
        let has_team = |loaded: &Arc<Loaded>| self.session(loaded).has_team();
        match unit.site.origin == Origin::Dependency
            && !has_team(&unit.loaded)
            && self.resolver.all().iter().any(has_team)
        {
            true => Err(UnitError::UnknownDependency.into()),
            false => Ok(()),
        }
    }

    pub(super) fn check_backend(&self, unit: &Unit) -> Result<()> {
        let backend = unit
            .site
            .next_backend
            .as_ref()
            .unwrap_or(&unit.site.backend);
        if !backend.receives_plaintext() || !unit.loaded.config.has_target(&TargetName::State) {
            return Ok(());
        }
        let error = UnitError::PlaintextBackend {
            kind: backend.kind.clone(),
        };
        if unit.loaded.config.target(&TargetName::State)?.enforced {
            return Err(error.into());
        }
        self.warn_once(&error.to_string());
        Ok(())
    }

    /// Refuses to encrypt with a supplied secret that may be meant for another configuration. A
    /// value from the environment or the command line reaches every configuration. If those declare
    /// different sources for the variable, the value is right for at most one of them.
    pub(super) fn check_given_secrets(&self, session: &Session, address: &Address) -> Result<()> {
        let mut results = lock(&session.given_secrets);
        for secret in given_secrets(session.providers(), address)? {
            let check = || {
                let source = |loaded: &Loaded| loaded.config.variable_source(&secret.variable);
                let (own, all) = (source(session.loaded()), self.resolver.all());
                let other = all
                    .iter()
                    .find(|it| source(it).is_some() && source(it) != own)?;
                let cause = match session.config().matches_source(&secret) {
                    Some(true) => return None,
                    None if self.is_selected_by_user(session) => return None,
                    None => "its own source cannot be read to confirm the value",
                    Some(false) => "the value differs from that of its own source",
                };
                Some(UnitError::AmbiguousVariable {
                    variable: secret.variable.clone(),
                    config: session.path().to_owned(),
                    other: other.path.clone(),
                    cause,
                })
            };
            let result = results.entry(secret.variable.clone()).or_insert_with(check);
            result.clone().map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// Whether the user started the command in or below this configuration's directory, or the
    /// command names a module that uses this configuration.
    fn is_selected_by_user(&self, session: &Session) -> bool {
        let is_start = session.identity() == self.root().identity();
        lock(&self.named).as_deref() == Some(session.identity())
            || is_start && canonical("".as_ref()).starts_with(directory_of(session.identity()))
    }
}

/// Refuses a saved plan if the `stored` metadata, which comes from the plan or its state, lists
/// different readers from the `new` key. A configuration without a `plan` block is refused too,
/// because the plan then has no key to compare.
pub(super) fn check_saved_plan(
    providers: &KeyProviders<'_>,
    target: &TargetName,
    stored: Option<&StoredMetadata>,
    new: &StoredMetadata,
) -> Result<()> {
    if !providers.config.has_target(&TargetName::Plan) {
        let cause = "the configuration has no `plan` block, so the plan has no key to compare";
        return Err(UnitError::SavedPlan(cause.to_owned()).into());
    }
    let (mut stored, new) = (stored.map(Readers::of), Readers::of(new));
    // The plan's generation identifies the key file, so its state may still have an earlier one.
    if *target == TargetName::State
        && let Some(generation) = stored.as_mut().and_then(|it| it.generation.as_mut())
        && let Some(team) = providers.blocks.team_of(&TargetName::Plan)
        && let contents = &Team::load(providers, &team)?.file.contents
        && contents.has(generation)
        && new.generation == Some(contents.current().reference)
    {
        *generation = contents.current().reference;
    }
    match stored.is_some_and(|stored| stored.differs_from(&new)) {
        true => {
            Err(UnitError::SavedPlan("the plan or its state has other readers".to_owned()).into())
        }
        false => Ok(()),
    }
}

/// Fails if the module's own `encryption` block can decrypt the state now, but could not after a
/// write with the key of `provider` and metadata under `written_keys`. If `written_keys` is `None`,
/// the write includes every metadata key that the block needs.
pub(crate) fn check_own_block(
    unit: &Unit,
    provider: &Address,
    written_keys: Option<&[String]>,
) -> Result<()> {
    let outline = Outline::read(&unit.site.working, &Inputs::default());
    let (Some(own), Some(method)) = (outline.state_provider, outline.state.first()) else {
        return Ok(());
    };
    let cause = match own.keyhost_address {
        Some(address) if address != provider.to_string() => {
            format!("it uses {address}, and the configuration encrypts with {provider}")
        }
        Some(_) if written_keys.is_none_or(|keys| keys.contains(&own.metadata_key)) => {
            return Ok(());
        }
        Some(_) => "it or the configuration changed after `keyhost exec` started".to_owned(),
        // The block uses one of OpenTofu's key providers. Only a local state needs checking: in any
        // other backend, keyhost cannot read a state that this block encrypted unless the user
        // requests a migration.
        None => match unit.site.backend.local_metadata(&unit.workspace) {
            Some(stored) if stored.contains_key(&own.metadata_key) => {
                "it encrypted the state with a key provider of OpenTofu".to_owned()
            }
            _ => return Ok(()),
        },
    };
    Err(UnitError::OwnBlock {
        module: unit.site.source().to_owned(),
        method: method.clone(),
        cause: keyhost_secrets::shown_text::sanitize(&cause),
    }
    .into())
}
