//! The names under which `tofu` stores keyhost's metadata.

/// The name that does not depend on the configuration. Everything written under the agent has a
/// copy of its metadata here, and a module's `key_provider "external" "keyhost"` uses it too.
pub(crate) const COMMON_KEY: &str = "key_provider.external.keyhost";

/// The name of the external key provider for a method, given as `method.TYPE.NAME`.
pub(crate) fn provider_name(method: &str) -> String {
    format!("keyhost_{}", method.rsplit('.').next().unwrap_or(method))
}

/// The metadata key of that provider.
pub(crate) fn metadata_key(method: &str) -> String {
    format!("key_provider.external.{}", provider_name(method))
}

/// Whether a key is the [`metadata_key`] of some method.
pub(crate) fn is_method_key(key: &str) -> bool {
    key.starts_with("key_provider.external.keyhost_")
}
