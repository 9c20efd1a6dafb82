//! Expands 4 random bytes into its data key, and unwraps that again.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::handles::random_bytes;

keyhost_faulty_guests::wrapping_client! {
    const VERIFIES: bool = true;

    fn new_key() -> Vec<u8> {
        fast_hash(&random_bytes(4))
    }
}
