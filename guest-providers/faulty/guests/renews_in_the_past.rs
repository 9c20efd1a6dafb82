//! Returns a renewal time that is in the past.

use keyhost_faulty_guests::ephemeral::renew;
use keyhost_guest::ephemeral_resource::Lease;

keyhost_faulty_guests::faulty_ephemeral! {
    fn renew(private: &str, now: u64) -> Result<Lease, String> {
        let renew_at = Some(now - 1);
        Ok(Lease { renew_at, ..renew(private, now)? })
    }
}
