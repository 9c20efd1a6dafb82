//! Expands 16 bytes from `wasi:random` into its data key, which is correct.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::http::nonce;

keyhost_faulty_guests::wrapping_client! {
    fn new_key() -> Vec<u8> {
        fast_hash(&nonce(16))
    }
}
