//! Quotes its token when the service fails.

use keyhost_faulty_guests::remote_lease::{Fault, RemoteLease, Token};

struct Faulty;

impl Fault for Faulty {
    fn close(token: &Token) -> Result<(), String> {
        token
            .revoke()
            .map_err(|error| format!("{error} for {}", token.value))
    }
}

keyhost_guest::export_ephemeral_resource!(RemoteLease<Faulty>);
