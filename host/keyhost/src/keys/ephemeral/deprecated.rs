//! The deprecated public type for a scheduled renewal.

#![allow(deprecated)]

use std::time::Instant;

use crate::keys::ephemeral::renewal::Schedule;

/// A planned renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[deprecated(note = "use `keyhost::ephemeral::leases::Leases`, which schedules renewals")]
pub struct Renewal(Schedule);

impl Renewal {
    /// Schedules the renewal of a lease that requests one at `renew_at`. `renew_at` and `now` are
    /// in seconds since 1970.
    pub fn plan(renew_at: u64, now: u64, instant: Instant) -> Self {
        Self(Schedule::plan(renew_at, now, instant))
    }
}
