//! Fails to close a lease that is already closed.

use keyhost_faulty_guests::ephemeral::{close, renew};

keyhost_faulty_guests::faulty_ephemeral! {
    fn close(private: &str) -> Result<(), String> {
        renew(private, 0)?;
        close(private)
    }
}
