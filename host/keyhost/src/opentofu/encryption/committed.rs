//! Settings with which `tofu` starts `keyhost external` itself, without an agent.

use std::iter;
use std::path::Path;
use std::sync::Arc;

use hcl::{Block, Body, Expression};
use keyhost_config::Config;
use keyhost_config::module::GUARD_FILE;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_policy::descriptor::METADATA_ALIAS_ATTRIBUTE;
use keyhost_policy::log::NoLog;
use keyhost_sandbox::component::cache::Cache;

use super::blocks::{self, Blocks};
use super::targets::{AesGcm, Target, TofuMethod, targets};
use crate::error::Result;
use crate::keys::external_key_provider::names;
use crate::keys::key_provider::KeyProviders;
use crate::keys::migration::Migration;
use crate::opentofu::agent::readers::may_refuse_reader_changes;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::survey::Survey;

/// Stands for every method name: `exec` and `rekey` store a copy of the metadata under one key.
const ANY_METHOD: &str = "any";

/// The name of the method that the guard file refers to. `TF_ENCRYPTION` overrides that reference.
pub(crate) const GUARD_METHOD: &str = "run_with_keyhost_exec";

/// The form of the generated encryption settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Form {
    /// A `terraform` block for a file in the module.
    Module,
    /// The value of `TF_ENCRYPTION`.
    Environment,
}

/// Generates the encryption settings for the module in `directory`. `keyhost` is the command line
/// that starts keyhost, with its global options.
///
/// # Errors
/// If the configuration has no target, or has a method that cannot be passed to `tofu`.
pub fn standalone(
    config: &Config,
    directory: &Path,
    keyhost: &[String],
    form: Form,
) -> Result<String> {
    let mut survey = Survey::of_module(directory, &Environment::current());
    // With `Form::Module`, the output replaces the module's `encryption` block, so that block's
    // default for remote states does not count.
    survey.has_remote_default &= form != Form::Module;
    survey.has_other_remote_default &= form != Form::Module;
    // The settings also apply to modules that are added later.
    survey.is_incomplete = true;

    let providers = KeyProviders::new(config, Cache::none(), Arc::new(NoLog));
    let mut generator = Generator {
        providers: &providers,
        keyhost,
        is_guarded: form == Form::Module && directory.join(GUARD_FILE).exists(),
        blocks: Blocks::default(),
    };
    for target in targets(&providers, &survey, &Migration::None)? {
        generator.target(&target)?;
    }

    let mut body = generator.blocks.into_body();
    if form == Form::Module {
        let encryption = Block::builder("encryption").add_structures(body).build();
        body = Body::from([Block::builder("terraform").add_block(encryption).build()]);
    }
    blocks::format(body)
}

/// Turns targets into key providers and methods that start `keyhost external`.
struct Generator<'a, 'config> {
    providers: &'a KeyProviders<'config>,
    keyhost: &'a [String],
    is_guarded: bool,
    blocks: Blocks,
}

impl Generator<'_, '_> {
    fn target(&mut self, target: &Target) -> Result<()> {
        let mut methods = Vec::new();
        for method in &target.methods {
            let reference = match method {
                TofuMethod::AesGcm(method) => {
                    self.aes_gcm(&target.name, method, None, methods.is_empty())?
                }
                TofuMethod::Other(_) => self.blocks.unencrypted()?,
            };
            methods.push(reference);
        }

        for (method, name) in guessed_names(self.providers, target) {
            methods.push(self.aes_gcm(&target.name, method, Some(name), false)?);
        }

        self.blocks.target(&target.name, target.enforced, methods);
        Ok(())
    }

    /// Declares a method and its key provider.
    fn aes_gcm(
        &mut self,
        target: &TargetName,
        method: &AesGcm,
        guessed_name: Option<&str>,
        is_primary: bool,
    ) -> Result<Expression> {
        let mut command = self.keyhost.to_vec();
        command.extend(["external".to_owned(), method.provider.to_string()]);
        // `tofu` does not tell a key provider which target the key is for, so `--for` does.
        let purpose = purpose(self.providers, target, &method.provider);
        if let Some(purpose) = purpose {
            command.extend(["--for".to_owned(), purpose.to_owned()]);
        }

        let own = names::provider_name(&method.address);
        let parts: Vec<_> = iter::once(own.as_str())
            .chain(purpose)
            .chain(guessed_name)
            .collect();
        let name = parts.join("-");

        let mut attributes = vec![("command", command.into())];
        if name != own {
            let alias = metadata_key(guessed_name.unwrap_or(&method.address));
            attributes.push((METADATA_ALIAS_ATTRIBUTE, alias.into()));
        }
        let keys = self
            .blocks
            .declare(["key_provider", "external", &name], attributes)?;

        // The guard file (`keyhost_override.tofu`) refers to a method by a fixed name. Giving
        // the state's primary method that name lets the file stay in the module.
        let name = if self.is_guarded && is_primary && *target == TargetName::State {
            GUARD_METHOD
        } else {
            &name
        };
        self.blocks.aes_gcm(name, keys, &method.aad)
    }
}

/// The value of `keyhost external --for`, if the provider treats this target unlike the state.
fn purpose(
    providers: &KeyProviders<'_>,
    target: &TargetName,
    address: &Address,
) -> Option<&'static str> {
    let may_refuse = may_refuse_reader_changes(providers, address);
    match target {
        TargetName::Plan if may_refuse || providers.blocks.team_behind(address).is_some() => {
            Some("plan")
        }
        TargetName::Remote(_) if may_refuse => Some("remote"),
        _ => None,
    }
}

/// Further method names under which `tofu` looks for the metadata of another module's state, whose
/// method may be named differently there. `tofu` gives each name to only one key provider of a
/// target, so they go to the first that is not the state's.
fn guessed_names<'a>(
    providers: &KeyProviders<'_>,
    target: &'a Target,
) -> Vec<(&'a AesGcm, &'static str)> {
    let state = providers.decide(&TargetName::State).ok();
    let is_foreign = |method: &&AesGcm| {
        matches!(target.name, TargetName::Remote(_))
            && state
                .iter()
                .flat_map(|decision| decision.own_providers())
                .all(|provider| *provider != method.provider)
    };
    let Some(method) = target.ciphers().find(is_foreign) else {
        return Vec::new();
    };

    let is_free = |name: &&str| {
        target
            .ciphers()
            .all(|cipher| metadata_key(&cipher.address) != metadata_key(name))
    };
    ["main", "team", ANY_METHOD]
        .into_iter()
        .filter(is_free)
        .map(|name| (method, name))
        .collect()
}

fn metadata_key(method: &str) -> String {
    match method {
        ANY_METHOD => names::COMMON_KEY.to_owned(),
        _ => names::metadata_key(method),
    }
}
