//! A correct provider that logs the time, which differs in every call but is not secret.

use keyhost_faulty_guests::network::debug;
use keyhost_guest::http::Response;

keyhost_faulty_guests::network_client! {
    fn leak(_: &str, _: &Response) -> Result<(), String> {
        debug(&format!("finished at {:?}", keyhost_guest::http::now()));
        Ok(())
    }
}
