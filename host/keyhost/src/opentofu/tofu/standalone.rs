//! Settings with which `tofu` starts `keyhost external` itself, without an agent.

use std::iter;
use std::path::Path;
use std::sync::Arc;

use hcl::{Block, Body};
use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_policy::descriptor::METADATA_ALIAS_ATTRIBUTE;
use keyhost_policy::log::NoLog;
use keyhost_sandbox::component::cache::Cache;

use super::blocks::{self, Blocks};
use super::guard;
use super::targets::{AesGcm, Target, TofuMethod, targets};
use crate::error::Result;
use crate::keys::external_key_provider::names;
use crate::keys::key_provider::KeyProviders;
use crate::keys::migration::Migration;
use crate::opentofu::agent::readers::may_refuse_reader_changes;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::survey::Survey;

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
    let is_guarded = form == Form::Module && directory.join(guard::FILE_NAME).exists();
    // The settings also apply to modules that are added later.
    survey.is_incomplete = true;
    let providers = KeyProviders::new(config, Cache::none(), Arc::new(NoLog));
    let mut blocks = Blocks::default();
    for target in targets(&providers, &survey, &Migration::None)? {
        let mut methods = Vec::new();
        for method in &target.methods {
            let TofuMethod::AesGcm(method) = method else {
                methods.push(blocks.unencrypted()?);
                continue;
            };
            let mut command = keyhost.to_vec();
            command.extend(["external".to_owned(), method.provider.to_string()]);
            // `tofu` does not tell a key provider which target the key is for, so `--for` does.
            let purpose = purpose(&providers, &target.name, &method.provider);
            command.extend(
                purpose
                    .iter()
                    .flat_map(|it| ["--for".into(), it.to_string()]),
            );
            let own = names::provider_name(&method.address);
            for candidate in candidate_methods(&providers, &target, method) {
                let other = (candidate != method.address).then_some(candidate);
                let name: Vec<_> = iter::once(own.as_str())
                    .chain(purpose)
                    .chain(other)
                    .collect();
                let name = name.join("-");
                let alias = (name != own).then(|| names::metadata_key(candidate).into());
                let mut attributes = vec![("command", command.clone().into())];
                attributes.extend(alias.map(|alias| (METADATA_ALIAS_ATTRIBUTE, alias)));
                let keys = blocks.declare(["key_provider", "external", &name], attributes)?;
                // The guard file (`keyhost_override.tofu`) refers to a method by a fixed name.
                // Giving the state's primary method that name lets the file stay in the module.
                let is_first = target.name == TargetName::State && methods.is_empty();
                let name = if is_guarded && is_first {
                    guard::METHOD_NAME
                } else {
                    &name
                };
                methods.push(blocks.aes_gcm(name, keys, &method.aad)?);
            }
        }
        blocks.target(&target.name, target.enforced, methods);
    }
    let mut body = blocks.into_body();
    if form == Form::Module {
        let encryption = Block::builder("encryption").add_structures(body).build();
        body = Body::from([Block::builder("terraform").add_block(encryption).build()]);
    }
    blocks::format(body)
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

/// The method names under which `tofu` has to look for the metadata of `method`. For another team's
/// state, they include `main` and `team`, the names that `keyhost team` chooses. That state
/// probably uses one of them, but `method` may be named differently, because this configuration
/// already uses that name for its own key.
fn candidate_methods<'a>(
    providers: &KeyProviders<'_>,
    target: &Target,
    method: &'a AesGcm,
) -> Vec<&'a str> {
    let team = providers.blocks.team_behind(&method.provider);
    let is_foreign = matches!(target.name, TargetName::Remote(_))
        && team.is_some()
        && team != providers.blocks.team_of(&TargetName::State)
        && target.methods.len() == 1;
    let is_other =
        |name: &&str| names::provider_name(name) != names::provider_name(&method.address);
    let usual = ["main", "team"].into_iter().filter(|_| is_foreign);
    iter::once(method.address.as_str())
        .chain(usual.filter(is_other))
        .collect()
}
