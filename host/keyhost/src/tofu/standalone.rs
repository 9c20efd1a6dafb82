//! Settings with which `tofu` starts `keyhost external` itself, without an agent.

use std::path::Path;

use hcl::{Block, Body};
use keyhost_config::Config;
use keyhost_config::target::TargetName;

use super::blocks::{self, Blocks};
use super::survey::Survey;
use super::targets::targets;
use super::{guard, names};
use crate::error::Result;
use crate::unit::environment::Environment;

/// Where the settings go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Form {
    /// A `terraform` block for a file in the module.
    Module,
    /// The value of `TF_ENCRYPTION`.
    Environment,
}

/// Generates the settings for the module in `directory`. `keyhost` is the program with its
/// global options.
///
/// # Errors
/// If the configuration has no target, or a method that `tofu` cannot be given.
pub fn standalone(
    config: &Config,
    directory: &Path,
    keyhost: &[String],
    form: Form,
) -> Result<String> {
    let mut survey = Survey::of_module(directory, &Environment::current());
    // The output replaces the module's block.
    survey.has_remote_default &= form != Form::Module;
    let is_guarded = form == Form::Module && directory.join(guard::FILE_NAME).exists();
    let mut blocks = Blocks::default();
    for target in targets(config, &survey)? {
        let mut methods = Vec::new();
        for method in &target.methods {
            let Some(method) = method else {
                methods.push(blocks.unencrypted()?);
                continue;
            };
            let name = names::provider_name(&method.address);
            let command = [
                keyhost,
                &["external".to_owned(), method.provider.to_string()],
            ]
            .concat();
            let keys = blocks.declare(
                ["key_provider", "external", &name],
                vec![("command", command.into())],
            )?;
            // Declaring the method that the guard refers to lets the guard stay in place.
            let name = match is_guarded && target.name == TargetName::State && methods.is_empty() {
                true => guard::METHOD_NAME,
                false => &name,
            };
            methods.push(blocks.aes_gcm(name, keys, &method.aad)?);
        }
        blocks.target(&target.name, target.enforced, methods);
    }
    let mut body = blocks.into_body();
    if form == Form::Module {
        let encryption = Block::builder("encryption").add_structures(body).build();
        body = Body::from([Block::builder("terraform").add_block(encryption).build()]);
    }
    blocks::format(&body)
}
