//! Settings of KMS components: the `kms` grant and `token_command`.

use std::collections::BTreeMap;
use std::path::Path;

use keyhost_policy::kms::Service;
use keyhost_secrets::secret::Secret;
use serde::Deserialize;

use crate::secret_source::SecretSource;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct Grant {
    wrap_url: String,
    unwrap_url: String,
    authentication: String,
    wrap_fields: BTreeMap<String, String>,
    unwrap_fields: Vec<String>,
    key_field: String,
    encoding: String,
    nested: bool,
    symmetric: bool,
}

/// Reads a list of objects with the attributes of [`Service::attributes`].
pub(crate) fn parse(value: &hcl::Value) -> Result<Vec<Service>, String> {
    let grants: Vec<Grant> = serde_json::to_value(value)
        .and_then(serde_json::from_value)
        .map_err(|error| {
            format!("invalid `kms` grant: {error}\nhelp: remove it, then run `keyhost pin`")
        })?;
    Ok(grants.into_iter().map(service).collect())
}

/// Runs a `token_command` in the same way as a variable's `command`.
pub fn run_token_command(words: &[String], directory: &Path) -> Result<Secret, String> {
    if words.is_empty() {
        return Err("the command is empty".to_owned());
    }
    let source = SecretSource::Command(words.to_vec(), directory.to_owned());
    source.read().map(Secret::from)
}

fn service(grant: Grant) -> Service {
    let mut service = Service::default();
    service.wrap_url = grant.wrap_url;
    service.unwrap_url = grant.unwrap_url;
    service.authentication = grant.authentication;
    service.wrap_fields = grant.wrap_fields.into_iter().collect();
    service.unwrap_field_names = grant.unwrap_fields;
    service.key_field = grant.key_field;
    service.encoding = grant.encoding;
    service.nested = grant.nested;
    service.symmetric = grant.symmetric;
    service
}
