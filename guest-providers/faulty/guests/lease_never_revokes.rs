//! Leaves its token valid.

use keyhost_faulty_guests::remote_lease::{Fault, RemoteLease, Token};

struct Faulty;

impl Fault for Faulty {
    fn close(_: &Token) -> Result<(), String> {
        Ok(())
    }
}

keyhost_guest::export_ephemeral_resource!(RemoteLease<Faulty>);
