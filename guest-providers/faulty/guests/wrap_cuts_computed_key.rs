//! Like `wrap_cuts_at_zero`, with a data key that is a hash of the random bytes.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::handles::random_bytes;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn new_key() -> Vec<u8> {
        fast_hash(&random_bytes(32))
    }

    fn wrap(body: &mut Value) {
        keyhost_faulty_guests::wrapping::cut_at_zero(body);
    }
}
