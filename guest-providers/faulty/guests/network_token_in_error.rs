//! Quotes a rejected token in its error.

use keyhost_guest::http::Response;

keyhost_faulty_guests::network_client! {
    fn leak(token: &str, response: &Response) -> Result<(), String> {
        if response.status == 403 {
            return Err(format!("{token} was rejected"));
        }
        Ok(())
    }
}
