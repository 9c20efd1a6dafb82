//! Logs its token's length, a leak that searching the log for the token would not find.

use keyhost_faulty_guests::network::debug;
use keyhost_guest::http::Response;

keyhost_faulty_guests::network_client! {
    fn leak(token: &str, _: &Response) -> Result<(), String> {
        debug(&format!("the token has {} bytes", token.len()));
        Ok(())
    }
}
