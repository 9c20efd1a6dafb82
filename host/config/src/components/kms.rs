//! Settings of KMS components: the `kms` grant and `token_command`.

use std::path::Path;

use keyhost_policy::kms::Service;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::secret::Secret;

use crate::secret_source::SecretSource;

/// Parses the value of a `kms` grant: a list of objects with the attributes of
/// [`Service::attributes`].
pub(crate) fn parse(value: &hcl::Value) -> Result<Vec<Service>, Message> {
    serde_json::to_value(value)
        .and_then(serde_json::from_value::<Vec<_>>)
        .map_err(|error| error.to_string())
        .and_then(|grants| grants.into_iter().map(Service::from_grant).collect())
        .map_err(|error| {
            message!(
                "invalid `kms` grant: {error}",
                help = "remove it, then run `keyhost pin`"
            )
        })
}

/// Runs a `token_command` in the same way as a variable's `command`.
pub fn run_token_command(words: &[String], directory: &Path) -> Result<Secret, String> {
    if words.is_empty() {
        return Err("the command is empty".to_owned());
    }
    let source = SecretSource::Command(words.to_vec(), directory.to_owned());
    source
        .read()
        .map(Secret::from)
        .map_err(|error| error.to_string())
}
