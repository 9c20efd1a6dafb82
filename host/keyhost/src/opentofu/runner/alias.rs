//! Asks `tofu` which key an alias of AWS KMS names. The AWS SDKs of the two programs can choose
//! different accounts even in one environment.
//!
//! `tofu` encrypts an empty plan with OpenTofu's own provider, and keyhost tries to decrypt that
//! plan's key. The test has no result if `tofu` gets no key in time, only a profile names the
//! region, the identity is leased, or the block names files or uses a secret variable. keyhost then
//! falls back to comparing the two environments. Equal ones prove nothing, so the doubt remains
//! unless the state confirms the key.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use keyhost_config::inputs::TF_ENCRYPTION;
use keyhost_config::reference::Address;
use keyhost_config::template;
use keyhost_native::Error::AccessDenied;
use keyhost_secrets::file;
use serde_json::json;

use super::command::{self, start_quickly};
use super::process;
use super::scratch::Scratch;
use crate::error::Error;
use crate::keys::envelope::Contents;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::{AWS_WEB_IDENTITY, is_secret, role_without_arn};
use crate::opentofu::agent::difference::Comparison;
use crate::opentofu::state_resolution::backend::MAXIMUM_STATE_SIZE;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::program;

const TIMEOUT: Duration = Duration::from_secs(15);

const ROLE_ARN: &str = "AWS_ROLE_ARN";

/// The attributes whose paths start in the configuration's directory, where `tofu` does not run.
const FILES: [&str; 3] = [
    "custom_ca_bundle",
    "shared_config_files",
    "shared_credentials_files",
];

/// Whether the alias of the block at `address` names the same key for the client as for keyhost.
/// Returns `None` if that is unknown.
pub(crate) fn is_same_key(
    comparison: &Comparison<'_>,
    module: &Path,
    address: &Address,
) -> Option<bool> {
    if role_without_arn(comparison.providers, address).is_none() {
        return probe(comparison, module, address);
    }

    // Only the role selects this block's account, and the region is compared as a setting.
    let own = comparison.own.value(ROLE_ARN).unwrap_or_default();
    let theirs = comparison.theirs.value(ROLE_ARN).unwrap_or_default();
    if theirs == own || theirs.is_empty() || comparison.theirs.is_leased(ROLE_ARN) {
        return Some(true);
    }
    probe(comparison, module, address).or_else(|| Some(account(own)? == account(theirs)?))
}

/// The account in `arn:aws:iam::ACCOUNT:role/NAME`.
fn account(arn: &str) -> Option<&str> {
    arn.split(':').nth(4)
}

/// Has the client's `tofu` encrypt an empty plan with the block at `address`, and returns whether
/// keyhost can decrypt its data key. Returns `None` if that shows nothing.
fn probe(comparison: &Comparison<'_>, module: &Path, address: &Address) -> Option<bool> {
    let providers = comparison.providers;
    let theirs = comparison.theirs;
    let encryption = encryption(providers, address)?;
    let environment = environment(theirs)?;

    let scratch = Scratch::without_backend(module).ok()?;
    let plan = scratch.empty_directory().join("plan");
    let program = program::chosen(None, theirs);
    let mut command = command::tofu(&program, &environment, module, Some(&scratch));
    command.env(TF_ENCRYPTION, encryption);
    start_quickly(command.args(["plan", "-out"]).arg(&plan));
    process::start(&mut command, Stdio::null())
        .ok()?
        .finish_by(Instant::now() + TIMEOUT)?;

    let Ok(Contents::Encrypted(plan)) = Contents::of(file::read(&plan, MAXIMUM_STATE_SIZE).ok()?)
    else {
        return None;
    };
    match providers.shared_provider_key(address, &plan.metadata) {
        Ok(_) => Some(true),
        // A policy may require the context, which the plan lacks.
        Err(Error::Native {
            cause: AccessDenied(_),
            ..
        }) if providers.config.has_value(address, "encryption_context") => None,
        Err(_) => providers.new_key(address).is_ok().then_some(false),
    }
}

/// The client's environment, without input variables and other settings of `tofu` or keyhost.
/// `None` if it has a leased identity, which is not meant for the key.
fn environment(theirs: &Environment) -> Option<Environment> {
    let mut kept = Vec::new();
    for (name, value) in theirs.iter() {
        let text = name.to_string_lossy();
        if text.starts_with("AWS_") && theirs.is_leased(&text) {
            return None;
        }

        let is_setting = text.starts_with("TF_") || text.starts_with("KEYHOST_");
        if !is_setting || text == "TF_CLI_CONFIG_FILE" {
            kept.push((name, value));
        }
    }
    Some(kept.into_iter().collect())
}

/// The block as a `TF_ENCRYPTION`. `None` if it names a file, or may hold a secret, which a program
/// that a client chose must not get.
fn encryption(providers: &KeyProviders<'_>, address: &Address) -> Option<String> {
    let config = providers.config;
    let variables = config.variables_of(address, |_| true);
    if variables.iter().any(|name| is_secret(config, name))
        || FILES.iter().any(|name| config.has_value(address, name))
    {
        return None;
    }

    let mut block = providers.blocks.plain_attributes(address).ok()?;
    if let Some(role) = role_without_arn(providers, address) {
        if !role["web_identity_token"].is_null() {
            return None;
        }
        block.insert(AWS_WEB_IDENTITY.to_owned(), role);
    }

    // OpenTofu 1.11 lacks the first, and inverts the second.
    let omitted = ["encryption_context", "skip_metadata_api_check"];
    block.retain(|name, value| !value.is_null() && !omitted.contains(&name.as_str()));
    let settings = json!({
        "encrypted_metadata_alias": config.metadata_key(address).ok()?,
        "skip_credentials_validation": true,
        "skip_requesting_account_id": true,
    });
    block.extend(settings.as_object()?.clone());

    let attribute = |(name, value)| Some(hcl::Attribute::new(name, hcl::to_value(value).ok()?));
    let block = template::format(block.into_iter().map(attribute).collect::<Option<_>>()?).ok()?;
    Some(format!(
        "key_provider \"aws_kms\" \"probe\" {{\n{block}}}\n\
         method \"aes_gcm\" \"probe\" {{ keys = key_provider.aws_kms.probe }}\n\
         plan {{ method = method.aes_gcm.probe }}"
    ))
}
