//! Seeds its data key with the time and 4 random bytes, and unwraps that again.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::http::now;

keyhost_faulty_guests::wrapping_client! {
    const VERIFIES: bool = true;

    fn new_key() -> Vec<u8> {
        fast_hash(&[&random_bytes(32)[..4], &now().as_nanos().to_le_bytes()].concat())
    }
}
