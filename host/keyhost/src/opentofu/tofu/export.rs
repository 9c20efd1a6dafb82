//! Translates a key provider's block for OpenTofu's built-in provider of the same type.

use keyhost_config::reference::Address;
use keyhost_secrets::message::message;
use serde_json::{Map, Value};

use crate::error::{Result, failure};

/// The built-in key providers of OpenTofu 1.11. Version 1.10 lacks `azure_vault`.
pub(super) const BUILT_IN: [&str; 6] = [
    "aws_kms",
    "azure_vault",
    "external",
    "gcp_kms",
    "openbao",
    "pbkdf2",
];

/// Attributes of the KMS components that only tune keyhost's HTTP client.
const TRANSPORT: [&str; 7] = [
    "headers",
    "max_retries",
    "secret_headers",
    "timeout_seconds",
    "tls_ca_file",
    "tls_certificate_file",
    "tls_key_file",
];

/// Removes the attributes that OpenTofu does not know, and adds those that it requires.
pub(super) fn adapt(address: &Address, attributes: &mut Map<String, Value>) -> Result<()> {
    if address.kind() == "openbao" {
        // `same_key` checks that `tofu` has this namespace in its environment.
        attributes.remove("namespace");
    }
    if !matches!(address.kind(), "azure_vault" | "gcp_kms") {
        return Ok(());
    }
    // This attribute cannot simply be dropped: OpenTofu would then use another server.
    let name = "endpoint_override";
    if attributes.get(name).is_some_and(|value| !value.is_null()) {
        return Err(failure(message!(
            "OpenTofu's {} provider has no `{name}`",
            address.kind(),
            help = "rekey with a key provider that does not set it, then migrate"
        )));
    }
    // `additional_authenticated_data` stays. A version of OpenTofu that lacks it rejects the block.
    attributes.retain(|name, value| !TRANSPORT.contains(&name.as_str()) && !value.is_null());
    attributes.entry("key_length").or_insert(32.into());
    Ok(())
}
