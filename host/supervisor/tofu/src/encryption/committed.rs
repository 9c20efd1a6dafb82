//! Generates a *committed block*: encryption settings with which plain `tofu` starts keyhost
//! itself, without `keyhost exec`. The user saves them in the module, or in `TF_ENCRYPTION`.
//!
//! Each configured method gets an `external` key provider that is named after it:
//!
//! ```hcl
//! key_provider "external" "keyhost_main" {
//!   command = ["keyhost", "external", "key_provider.age.main"]
//! }
//! method "aes_gcm" "keyhost_main" {
//!   keys = key_provider.external.keyhost_main
//! }
//! ```
//!
//! `tofu` stores a provider's metadata under its address, the *metadata key*, and looks only there
//! when it decrypts. So a method's name decides which states it can read. [`remote_states`] deals
//! with the names that other modules use.

pub(crate) mod settings;

mod remote_states;

use std::path::Path;
use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::generate::{Block, Body, Expression};
use keyhost_config::module::guard_files;
use keyhost_config::target::TargetName;
use keyhost_keys::error::Result;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::migration::Migration;
use keyhost_policy::descriptor::METADATA_ALIAS_ATTRIBUTE;
use keyhost_policy::log::NoLog;
use keyhost_sandbox::component::cache::Cache;
use keyhost_states::external_key_provider::names;

use super::blocks::{Blocks, GUARD_METHOD};
use super::targets::{AesGcm, Target, TofuMethod, targets};
use crate::state_resolution::environment::Environment;
use crate::state_resolution::survey::Survey;
use remote_states::Writer;

pub(crate) use remote_states::is_for_other_method;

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
    if form == Form::Module {
        // The output replaces the module's `encryption` block, so that block's keys do not count.
        survey.has_other_plan = false;
        survey.has_other_remote_default = false;
    }

    let providers = KeyProviders::new(config, Cache::none(), Arc::new(NoLog));
    let mut generator = Generator {
        providers: &providers,
        keyhost,
        is_guarded: form == Form::Module && !guard_files(directory).is_empty(),
        blocks: Blocks::default(),
    };
    for target in targets(&providers, &survey, &Migration::None)? {
        generator.target(&target)?;
    }

    // The guard file makes `tofu` fail unless the settings declare the method that it names. Exported
    // settings may be used in any module.
    if generator.is_guarded || form == Form::Environment {
        generator.blocks.pass_guard()?;
    }

    let mut body = generator.blocks.into_body();
    if form == Form::Module {
        for name in ["encryption", "terraform"] {
            body = Body::of_blocks([Block::unlabelled(name, body)]);
        }
    }
    Ok(body.format())
}

/// Turns targets into key providers and methods that start `keyhost external`.
struct Generator<'a, 'config> {
    providers: &'a KeyProviders<'config>,
    keyhost: &'a [String],
    /// Whether the settings go into a module that has a guard file.
    is_guarded: bool,
    blocks: Blocks,
}

impl Generator<'_, '_> {
    fn target(&mut self, target: &Target) -> Result<()> {
        let mut methods = Vec::new();
        for method in &target.methods {
            // Only a migration adds other methods than `unencrypted`, and there is none here.
            let TofuMethod::AesGcm(method) = method else {
                methods.push(self.blocks.unencrypted()?);
                continue;
            };
            let (mut name, keys) = self.provider(&target.name, method, None)?;
            // Giving the state's primary method the name that the guard file refers to lets that
            // file stay in the module.
            if self.is_guarded && target.name == TargetName::State && methods.is_empty() {
                name = GUARD_METHOD.to_owned();
            }
            methods.push(self.blocks.aes_gcm(&name, keys, &method.aad)?);
        }

        if let Some(method) = remote_states::reading_method(self.providers, target) {
            for writer in remote_states::other_writers(target) {
                let (name, keys) = self.provider(&target.name, method, Some(writer))?;
                methods.push(self.blocks.aes_gcm(&name, keys, &method.aad)?);
            }
        }

        self.blocks.target(&target.name, target.enforced, methods);
        Ok(())
    }

    /// Declares a method's key provider, and returns its name and a reference to it. With a `writer`, it
    /// reads that writer's metadata instead of the method's own.
    fn provider(
        &mut self,
        target: &TargetName,
        method: &AesGcm,
        writer: Option<Writer>,
    ) -> Result<(String, Expression)> {
        let mut name = names::provider_name(&method.address);
        let mut command = self.keyhost.to_vec();
        command.extend(["external".to_owned(), method.provider.to_string()]);
        let mut alias = None;

        // `tofu` does not tell a key provider which target the key is for, so `--for` does. With another
        // command, the provider needs another name, and then an alias to keep its metadata key.
        if let Some(purpose) = purpose(target) {
            command.extend(["--for".to_owned(), purpose.to_owned()]);
            name = format!("{name}-{purpose}");
            alias = Some(names::metadata_key(&method.address));
        }
        if let Some(writer) = writer {
            name = format!("{name}-{}", writer.suffix());
            alias = Some(writer.metadata_key());
        }

        let mut attributes = vec![("command", command.into())];
        attributes.extend(alias.map(|alias| (METADATA_ALIAS_ATTRIBUTE, alias.into())));
        let keys = self
            .blocks
            .declare(["key_provider", "external", &name], attributes)?;
        Ok((name, keys))
    }
}

/// The value of `keyhost external --for`. Without that option, a request counts as the state's,
/// whose readers a write must keep.
fn purpose(target: &TargetName) -> Option<&'static str> {
    match target {
        TargetName::Plan => Some("plan"),
        TargetName::Remote(_) => Some("remote"),
        TargetName::State | TargetName::Storage => None,
    }
}
