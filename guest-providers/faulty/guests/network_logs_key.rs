//! Logs the body of the server's response, which is the key.

use keyhost_faulty_guests::network::debug;
use keyhost_guest::http::Response;

keyhost_faulty_guests::network_client! {
    fn leak(_: &str, response: &Response) -> Result<(), String> {
        debug(&format!("received {:?}", response.body));
        Ok(())
    }
}
