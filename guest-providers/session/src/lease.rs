//! Active leases, stored by ID in the component's bucket.

use keyhost_guest::ephemeral_resource::{Lease, open_bucket};
use keyhost_guest::handles::random_bytes;
use serde::{Deserialize, Serialize};

/// The length of a lease ID in bytes.
const ID_LENGTH: u32 = 16;

/// How long an expired lease's record is kept, in seconds, to allow for clock skew.
const KEPT_AFTER: u64 = 3_600;

/// The stored record of a lease. `lifetime` is in seconds, and the other fields are Unix times.
#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    lifetime: u64,
    /// When the lease expires unless it is renewed.
    expires_at: u64,
    /// When the lease ends regardless of renewals.
    pub(crate) ends_at: u64,
}

pub(crate) fn begin(lifetime: u64, maximum: u64, now: u64) -> (String, Record) {
    let bytes = random_bytes(ID_LENGTH);
    let digits = bytes.iter().map(|byte| format!("{byte:02x}"));
    let mut record = Record {
        lifetime,
        expires_at: 0,
        ends_at: now.saturating_add(maximum),
    };
    record.extend(now);
    (digits.collect(), record)
}

pub(crate) fn renew(private: &str, now: u64) -> Result<Lease, String> {
    let stored = open_bucket()?.get(id(private)?)?;
    let record = stored.and_then(|bytes| serde_json::from_slice::<Record>(&bytes).ok());
    let mut record = record
        .filter(|record| now < record.expires_at)
        .ok_or("the lease has expired or was closed")?;
    record.extend(now);
    record.keep(private)
}

/// Deletes the records of expired leases that were never closed because their process was killed.
pub(crate) fn forget_ended(now: u64) -> Result<(), String> {
    let bucket = open_bucket()?;
    for id in bucket.list_keys(None)?.keys {
        let record = bucket.get(&id)?;
        let record = record.and_then(|bytes| serde_json::from_slice::<Record>(&bytes).ok());
        if record.is_some_and(|record| record.expires_at.saturating_add(KEPT_AFTER) < now) {
            bucket.delete(&id)?;
        }
    }
    Ok(())
}

/// Ends a lease. Also succeeds if the lease does not exist.
pub(crate) fn end(private: &str) -> Result<(), String> {
    Ok(open_bucket()?.delete(id(private)?)?)
}

impl Record {
    /// Extends the lease to `lifetime` from `now`, but not beyond `ends_at`.
    fn extend(&mut self, now: u64) {
        self.expires_at = now.saturating_add(self.lifetime).min(self.ends_at);
    }

    /// Stores the record, and returns the lease for the host.
    pub(crate) fn keep(&self, id: &str) -> Result<Lease, String> {
        let record = serde_json::to_vec(self).map_err(|error| error.to_string())?;
        open_bucket()?.set(id, &record)?;
        Ok(Lease {
            private: id.to_owned(),
            renew_at: (self.expires_at < self.ends_at).then_some(self.expires_at),
            ends_at: Some(self.expires_at),
        })
    }
}

/// Validates that the private state, which is untrusted, is a lease ID.
fn id(private: &str) -> Result<&str, String> {
    let is_id = private.len() == 2 * ID_LENGTH as usize
        && private.bytes().all(|byte| byte.is_ascii_hexdigit());
    match is_id {
        true => Ok(private),
        false => Err("invalid private state for a session".to_owned()),
    }
}
