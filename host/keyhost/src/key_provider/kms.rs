//! Key providers for a key management service (KMS).
//!
//! A [`KmsComponent`] describes the wrap and unwrap requests. The host validates the
//! description, generates the data key, authenticates and sends the requests, so the
//! component sees neither the credentials nor the key.

pub(crate) mod provider;

mod component;
mod credentials;
mod endpoints;
mod error;
mod fields;
mod http;
mod protocol;
mod response;
mod review;
mod scheme;

pub use component::KmsComponent;
pub use error::{Error, Rule};
pub use keyhost_policy::kms::Service;
pub use protocol::{Protocol, Transport, WrappedKey};
pub use response::Response;
pub use review::Review;

/// Entry points for fuzzing.
#[doc(hidden)]
pub mod fuzzing {
    pub use super::endpoints::Endpoints;
    pub use super::response::parse_all as response;
}
