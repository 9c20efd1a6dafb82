//! Which failures are retried, and after what delay.

use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, SystemTime};

use crate::error::{ErrorKind, Result};
use crate::response::Response;

const FIRST_BACKOFF: Duration = Duration::from_millis(250);
const MAXIMUM_BACKOFF: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Retry {
    pub(crate) max_attempts: u32,
    /// Recognizes transient responses that are specific to a service.
    pub(crate) also: fn(&Response) -> bool,
}

impl Retry {
    /// The delay before the next attempt, or `None` if `outcome` is final.
    pub(crate) fn delay(&self, attempts: u32, outcome: &Result<Response>) -> Option<Duration> {
        let is_transient = match outcome {
            Ok(response) => {
                matches!(response.status.as_u16(), 408 | 429 | 500 | 502..=599)
                    || (self.also)(response)
            }
            Err(error) => matches!(error.kind(), ErrorKind::Connection | ErrorKind::Timeout),
        };
        if !is_transient || attempts >= self.max_attempts {
            return None;
        }
        let requested = outcome.as_ref().ok().and_then(retry_after);
        Some(backoff(attempts).max(requested.unwrap_or_default()))
    }
}

/// Exponential backoff, with jitter so that parallel jobs do not all retry at the same moment.
fn backoff(attempts: u32) -> Duration {
    let ceiling = FIRST_BACKOFF.saturating_mul(2_u32.saturating_pow(attempts - 1));
    let random = RandomState::new().hash_one(attempts).to_le_bytes()[0];
    ceiling.min(MAXIMUM_BACKOFF) * (256 + u32::from(random)) / 512
}

/// The delay that the `Retry-After` header requests (RFC 9110, section 10.2.3).
fn retry_after(response: &Response) -> Option<Duration> {
    let value = response.header("retry-after")?;
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = httpdate::parse_http_date(value).ok()?;
    date.duration_since(SystemTime::now()).ok()
}
