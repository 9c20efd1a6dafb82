//! Logs a property of its token that no search would find.

use keyhost_faulty_guests::network::debug;
use keyhost_guest::http::Response;

keyhost_faulty_guests::network_client! {
    fn leak(token: &str, _: &Response) -> Result<(), String> {
        debug(&format!("the token has {} bytes", token.len()));
        Ok(())
    }
}
