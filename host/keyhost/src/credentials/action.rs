//! The operations of a credentials helper.

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// What a credentials helper does for a client.
#[derive(Clone, Serialize, Deserialize)]
pub enum CredentialsAction {
    /// Gives a host's credentials object, or `{}`.
    Get(String),
    /// Keeps one.
    Store(String, Zeroizing<String>),
    /// Deletes one.
    Forget(String),
    /// Gives the hosts that have one.
    List,
}
