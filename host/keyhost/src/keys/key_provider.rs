//! Turns the `key_provider` blocks of a configuration into keys and metadata.

pub mod metadata;
pub mod output;

pub(crate) mod block;
pub(crate) mod cache;
pub(crate) mod confirm;
pub(crate) mod derived;
pub(crate) mod external;
pub(crate) mod graph;
pub(crate) mod key_version;
pub(crate) mod prefetch;
pub(crate) mod provider;
pub(crate) mod registry;
pub(crate) mod remote;
pub(crate) mod resolve;
pub(crate) mod round_trip;
pub(crate) mod secret_attribute;
pub(crate) mod secret_strings;
pub(crate) mod selection;
pub(crate) mod team;
pub(crate) mod weakness;

mod chain;
mod component;
mod compute;
mod disclosure;
mod key_cache;
mod native;
mod new_key;
mod providers;
mod sources;
mod stored_key;
mod user;

#[doc(hidden)]
pub use external::response::is_external_response;
pub use keyhost_native::{Error as ProviderError, KeyProvider, NewKey, Settings};
pub use keyhost_policy::descriptor::{Attribute, AttributeType};
pub use providers::KeyProviders;
pub use registry::Registry;
pub use weakness::{KeyError, Weakness};

#[cfg(test)]
mod tests;
