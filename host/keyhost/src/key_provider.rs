//! Keys and metadata from the `key_provider` blocks of a configuration.
//!
//! [`KeyProviders`] evaluates a block and the blocks that it refers to. To add a type of provider,
//! implement [`KeyProvider`] and add it to a [`Registry`].

pub use crate::keys::key_provider::*;

pub mod kms {
    //! Key providers for a key management service (KMS).
    //!
    //! A [`KmsComponent`] describes the wrap and unwrap requests. The host validates the
    //! description, generates the data key, authenticates and sends the requests, so the
    //! component sees neither the credentials nor the key.

    pub use crate::kms::*;
}
