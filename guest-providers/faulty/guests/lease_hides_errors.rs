//! Reports success although the service has failed to revoke the token.

use keyhost_faulty_guests::remote_lease::{Fault, RemoteLease, Token};

struct Faulty;

impl Fault for Faulty {
    fn close(token: &Token) -> Result<(), String> {
        token.revoke().or(Ok(()))
    }
}

keyhost_guest::export_ephemeral_resource!(RemoteLease<Faulty>);
