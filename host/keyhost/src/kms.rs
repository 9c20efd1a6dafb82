//! Runs KMS components: their descriptions, grants, logins and signatures.

mod attributes;
mod block;
mod body;
mod component;
mod credentials;
mod description;
mod endpoints;
mod error;
mod fields;
mod fixed;
mod grants;
mod http;
mod influence;
mod interface;
mod key_field;
mod login;
mod protocol;
mod provider;
mod reason;
mod response;
mod review;
mod rsa;
mod scheme;
mod signer;
mod summary;
mod upgrade;

pub use component::KmsComponent;
#[doc(hidden)]
pub use component::visible_descriptor;
pub use error::{Error, Rule};
#[doc(hidden)]
pub use interface::StoredParts;
pub use keyhost_policy::kms::Service;
pub use protocol::{Protocol, Transport, WrappedKey};
pub(crate) use provider::provider_type;
pub use response::Response;
pub use review::Review;
#[doc(hidden)]
pub use upgrade::Upgrade;

#[doc(hidden)]
pub mod fuzzing;
