//! Recovery keys: age recipients that can decrypt every data key, whichever provider generated it.
//!
//! The public keys suffice to forge a state that a recovery identity accepts, so keyhost never
//! looks for an identity on its own. Pass it to
//! [`KeyProviders::with_recovery_identity`](crate::KeyProviders::with_recovery_identity).

pub use keyhost_keys::recovery::{RecoveryIdentity, recipients};
