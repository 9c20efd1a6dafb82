//! Returns an error from every `renew`.

use keyhost_guest::ephemeral_resource::Lease;

keyhost_faulty_guests::faulty_ephemeral! {
    fn renew(_: &str, _: u64) -> Result<Lease, String> {
        Err("there is no such lease".to_owned())
    }
}
