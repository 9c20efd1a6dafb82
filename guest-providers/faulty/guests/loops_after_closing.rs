//! Runs into a limit instead of refusing to renew a closed lease.

use keyhost_faulty_guests::ephemeral::renew;
use keyhost_guest::ephemeral_resource::Lease;

keyhost_faulty_guests::faulty_ephemeral! {
    fn renew(private: &str, now: u64) -> Result<Lease, String> {
        // Time 0 precedes any expiry, so this waits for the record of a closed lease.
        while renew(private, 0).is_err_and(|error| error.contains("has ended")) {}
        renew(private, now)
    }
}
