//! Key providers for a key management service (KMS). Start with [`v2`].
