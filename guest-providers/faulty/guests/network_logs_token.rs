//! Logs its token, but only after a successful request.

use keyhost_faulty_guests::network::debug;
use keyhost_guest::http::Response;

keyhost_faulty_guests::network_client! {
    fn leak(token: &str, response: &Response) -> Result<(), String> {
        if response.status == 200 {
            debug(&format!("authenticated as {token}"));
        }
        Ok(())
    }
}
