//! The names under which `tofu` stores keyhost's metadata. Deprecated.

use crate::keys::external_key_provider::names;

/// The metadata key that is the same for every configuration.
#[deprecated(note = "these names are internal to keyhost")]
pub const COMMON_KEY: &str = names::COMMON_KEY;

/// The name of the external key provider for a method, given as `method.TYPE.NAME`.
#[deprecated(note = "these names are internal to keyhost")]
pub fn provider_name(method: &str) -> String {
    names::provider_name(method)
}

/// The metadata key of the external key provider for a method, given as `method.TYPE.NAME`.
#[deprecated(note = "these names are internal to keyhost")]
pub fn metadata_key(method: &str) -> String {
    names::metadata_key(method)
}

/// Whether a key is the [`metadata_key`] of some method.
#[deprecated(note = "these names are internal to keyhost")]
pub fn is_method_key(key: &str) -> bool {
    names::is_method_key(key)
}
