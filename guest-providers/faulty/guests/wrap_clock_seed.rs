//! Seeds its data key with the time.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::http::{nonce, now};

keyhost_faulty_guests::wrapping_client! {
    fn new_key() -> Vec<u8> {
        // A language runtime requests random bytes for itself, as for its hash tables.
        nonce(32);
        fast_hash(&now().as_nanos().to_le_bytes())
    }
}
