//! Runs KMS components: their descriptions, grants, logins and signatures.

mod attribute_use;
mod attributes;
mod block;
mod component;
mod credentials;
mod description;
mod error;
mod grants;
mod http_kms;
mod interface;
mod protocol;
mod provider;
mod review;

#[doc(hidden)]
pub use attribute_use::neighbours;
pub use component::KmsComponent;
#[doc(hidden)]
pub use component::visible_descriptor;
#[doc(hidden)]
pub use description::fields::unquoted;
pub use error::{Error, Rule};
#[doc(hidden)]
pub use interface::StoredParts;
pub use keyhost_policy::kms::Service;
pub use protocol::response::Response;
pub use protocol::{Protocol, Transport, WrappedKey};
pub(crate) use provider::{accepts_earlier_keys, provider_type, wrap_version};
pub use review::Review;
#[doc(hidden)]
pub use review::upgrade::Upgrade;

#[doc(hidden)]
pub mod fuzzing;
