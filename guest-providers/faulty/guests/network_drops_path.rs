//! Ignores the path of `address`, which `network_no_fault` does not.

use keyhost_guest::http::Response;

keyhost_faulty_guests::network_client! {
    fn leak(_: &str, _: &Response) -> Result<(), String> {
        Ok(())
    }

    fn url(address: &str) -> String {
        Vec::from_iter(address.split('/').take(3)).join("/")
    }
}
