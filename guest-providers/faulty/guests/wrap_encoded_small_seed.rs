//! Like `wrap_encoded`, but seeds its data key with only 4 random bytes.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::handles::random_bytes;

keyhost_faulty_guests::wrapping_client! {
    const INVERTS_KEY: bool = true;
    const SENDS_CHALLENGE: bool = true;
    const SENDS_NONCE: bool = true;
    const VERIFIES: bool = true;

    fn new_key() -> Vec<u8> {
        fast_hash(&random_bytes(32)[..4])
    }
}
