//! A single-flight cache for one expiring token.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use keyhost_secrets::secret::Secret;

use crate::provider::Result;

/// How long before its expiry a token is replaced. The token must outlive the request that uses it,
/// even with some clock skew.
const MARGIN: Duration = Duration::from_secs(120);

#[derive(Default)]
pub(super) struct TokenCache(Mutex<Option<(Secret, SystemTime)>>);

impl TokenCache {
    /// Returns the cached token, or calls `fetch` for a new token and its expiry. Failures are not
    /// cached.
    pub(super) fn get(
        &self,
        fetch: impl FnOnce() -> Result<(Secret, SystemTime)>,
    ) -> Result<Secret> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &*cached {
            Some((token, expiry)) if SystemTime::now() + MARGIN < *expiry => Ok(token.clone()),
            _ => Ok(cached.insert(fetch()?).0.clone()),
        }
    }
}
