//! Panics instead of refusing to renew an expired lease.

use keyhost_faulty_guests::ephemeral::renew;
use keyhost_guest::ephemeral_resource::Lease;

keyhost_faulty_guests::faulty_ephemeral! {
    fn renew(private: &str, now: u64) -> Result<Lease, String> {
        // Time 0 precedes any expiry, so this call checks only that the lease exists.
        renew(private, 0)?;
        Ok(renew(private, now).expect("an active lease"))
    }
}
