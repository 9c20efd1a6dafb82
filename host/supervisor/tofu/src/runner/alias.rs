//! Finds out whether an AWS KMS alias names the same key for the user's `tofu` as for keyhost.
//!
//! An alias names another key in each account, and the AWS SDKs of the two programs can choose
//! different accounts even in one environment. keyhost could then encrypt production's state with
//! the development account's key.
//!
//! So keyhost runs a *probe*: `tofu` encrypts an empty plan with OpenTofu's own `aws_kms` provider,
//! and keyhost tries to decrypt that plan's key. The probe has no result if the block or the
//! environment cannot be passed on, or if `tofu` gets no key in time, as when only a profile names
//! the region. `rules::key_check` then falls back to weaker evidence.
//!
//! The *client* is the user's `tofu`, and `theirs` its environment. A *leased* variable is one that
//! `exec --env` set for the backend or the module. It is not meant to select the key.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use keyhost_config::generate::Body;
use keyhost_config::inputs::TF_ENCRYPTION;
use keyhost_config::reference::Address;
use keyhost_keys::error::Error;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_providers::DecryptionKey;
use keyhost_providers::native::Error::AccessDenied;
use keyhost_providers::selection::AWS_WEB_IDENTITY;
use keyhost_secrets::file;
use keyhost_states::envelope::Contents;
use serde_json::json;

use super::command::start_quickly;
use super::scratch::Scratch;
use super::{command, process};
use crate::agent::difference::Comparison;
use crate::state_resolution::backend::MAXIMUM_STATE_SIZE;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::program;

const PROBE_TIMEOUT: Duration = Duration::from_secs(15);

const ROLE_ARN: &str = "AWS_ROLE_ARN";

/// The attributes whose paths start in the configuration's directory, where `tofu` does not run.
const FILE_ATTRIBUTES: [&str; 3] = [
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
    let takes_role_from_environment = comparison.providers.role_without_arn(address).is_some();
    if !takes_role_from_environment {
        return probe(comparison, module, address);
    }

    // The block has a web identity, so `AWS_ROLE_ARN` alone selects its account, and the caller
    // compares the region. No probe is needed unless the client chooses another role for the key.
    let own = comparison.own.value(ROLE_ARN).unwrap_or_default();
    let theirs = comparison.theirs.value(ROLE_ARN).unwrap_or_default();
    let chooses_other_role =
        theirs != own && !theirs.is_empty() && !comparison.theirs.is_leased(ROLE_ARN);
    if !chooses_other_role {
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
    let encryption = probe_encryption(providers, address)?;
    let environment = probe_environment(theirs)?;

    // `tofu` works in a temporary module without resources, so its plan is empty. It only starts in
    // the real `module`, where a version manager looks for its settings.
    let scratch = Scratch::without_backend(module).ok()?;
    let plan = scratch.empty_directory().join("plan");
    let program = program::chosen(None, theirs);
    let mut command = command::tofu(&program, &environment, module, Some(&scratch));
    command.env(TF_ENCRYPTION, encryption);
    start_quickly(command.args(["plan", "-out"]).arg(&plan));
    process::start(&mut command, Stdio::null())
        .ok()?
        .finish_by(Instant::now() + PROBE_TIMEOUT)?;

    let Ok(Contents::Encrypted(plan)) = Contents::of(file::read(&plan, MAXIMUM_STATE_SIZE).ok()?)
    else {
        return None;
    };
    let decrypt = || {
        providers
            .configured_key(address, &plan.metadata)
            .map(DecryptionKey::from)
    };
    match decrypt() {
        Ok(_) => Some(true),
        // A policy may require the context, which the plan lacks.
        Err(Error::Native {
            cause: AccessDenied(_),
            ..
        }) if providers.config().has_value(address, "encryption_context") => None,
        // The failure points to another key only if keyhost can use its own key at all. KMS may have
        // been unavailable until it showed that, so a second attempt decides.
        Err(_) => {
            #[expect(clippy::disallowed_methods, reason = "the key is discarded")]
            providers.new_key(address).ok()?;
            Some(decrypt().is_ok())
        }
    }
}

/// The client's environment, without input variables and other settings of `tofu` or keyhost.
/// `None` if it has leased AWS credentials, with which the probe would test the wrong account.
fn probe_environment(theirs: &Environment) -> Option<Environment> {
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
fn probe_encryption(providers: &KeyProviders<'_>, address: &Address) -> Option<String> {
    let config = providers.config();
    let variables = config.variables_of(address, |_| true);
    if variables.iter().any(|name| config.is_secret_variable(name))
        || FILE_ATTRIBUTES
            .iter()
            .any(|name| config.has_value(address, name))
    {
        return None;
    }

    // This omits secret attributes and nested objects. So a web identity is added separately, and
    // only if it holds no token.
    let mut block = providers.blocks().plain_attributes(address).ok()?;
    if let Some(role) = providers.role_without_arn(address) {
        if !role["web_identity_token"].is_null() {
            return None;
        }
        block.insert(AWS_WEB_IDENTITY.to_owned(), role);
    }

    // OpenTofu 1.11 has no `encryption_context`, and inverts `skip_metadata_api_check`.
    let omitted = ["encryption_context", "skip_metadata_api_check"];
    block.retain(|name, value| !value.is_null() && !omitted.contains(&name.as_str()));
    let settings = json!({
        // The plan's metadata must be where keyhost's own block looks for it.
        "encrypted_metadata_alias": config.metadata_key(address).ok()?,
        "skip_credentials_validation": true,
        "skip_requesting_account_id": true,
    });
    block.extend(settings.as_object()?.clone());

    let attributes = block.into_iter().map(|(name, value)| (name, value.into()));
    let block = Body::of_attributes(attributes).format();
    Some(format!(
        "key_provider \"aws_kms\" \"probe\" {{\n{block}}}\n\
         method \"aes_gcm\" \"probe\" {{ keys = key_provider.aws_kms.probe }}\n\
         plan {{ method = method.aes_gcm.probe }}"
    ))
}
